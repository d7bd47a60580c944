package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"drystone.example/drystone/backend/model"
)

// MaxSize is the largest encoded command, in bytes.
const MaxSize = 1 << 20

// Version is the version of every body written today. A body with a later version or an unknown field is an
// error. If a node guessed the meaning, its record would differ from the others'.
const Version = 1

// A format is the decoder and the audit verb of one kind.
type format struct {
	verb   string
	decode func(body []byte) (Command, error)
}

// formats lists every kind that ever existed.
var formats = map[Kind]format{
	KindClusterCreate: {"cluster.create", read[ClusterCreate]},
	KindTokenCreate:   {"token.create", read[TokenCreate]},
	KindTokenRedeem:   {"token.redeem", read[TokenRedeem]},
	KindTokenDelete:   {"token.delete", read[TokenDelete]},
	KindNodeUpdate:    {"node.update", read[NodeUpdate]},
	KindNodeVoter:     {"node.voter", read[NodeVoter]},
	KindNodeRemove:    {"node.remove", read[NodeRemove]},
	KindDiskAdd:       {"disk.add", read[DiskAdd]},
	KindDiskUpdate:    {"disk.update", read[DiskUpdate]},
	KindVolumeCreate:  {"volume.create", read[VolumeCreate]},
	KindVolumeResize:  {"volume.resize", read[VolumeResize]},
	KindVolumeDelete:  {"volume.delete", read[VolumeDelete]},
	KindVolumeAcquire: {"volume.acquire", read[VolumeAcquire]},
	KindVolumeRelease: {"volume.release", read[VolumeRelease]},
	KindVolumeMembers: {"volume.members", read[VolumeMembers]},
	KindVMCreate:      {"vm.create", read[VMCreate]},
	KindVMUpdate:      {"vm.update", read[VMUpdate]},
	KindVMPower:       {"vm.power", read[VMPower]},
	KindVMPlace:       {"vm.place", read[VMPlace]},
	KindVMReport:      {"vm.report", read[VMReport]},
	KindVMDelete:      {"vm.delete", read[VMDelete]},
	KindUserCreate:    {"user.create", read[UserCreate]},
	KindUserPassword:  {"user.password", read[UserPassword]},
	KindUserDelete:    {"user.delete", read[UserDelete]},
	KindSessionCreate: {"session.create", read[SessionCreate]},
	KindSessionDelete: {"session.delete", read[SessionDelete]},
	KindSessionsPrune: {"session.prune", read[SessionsPrune]},

	KindSnapshotCreate: {"snapshot.create", read[SnapshotCreate]},

	KindSnapshotDelete: {"snapshot.delete", read[SnapshotDelete]},
	KindSnapshotRevert: {"snapshot.revert", read[SnapshotRevert]},
	KindVolumeTended:   {"volume.tended", read[VolumeTended]},
	KindVolumeClone:    {"volume.clone", read[VolumeClone]},
	KindVolumeDetach:   {"volume.detach", read[VolumeDetach]},
	KindVolumeMove:     {"volume.move", read[VolumeMove]},
	KindDiskDrain:      {"disk.drain", read[DiskDrain]},
	KindDiskRemove:     {"disk.remove", read[DiskRemove]},
	KindClusterSet:     {"cluster.set", read[ClusterSet]},
	KindVolumeScrubbed: {"volume.scrubbed", read[VolumeScrubbed]},
	KindDiskFound:      {"disk.found", read[DiskFound]},
	KindVMMigrate:      {"vm.migrate", read[VMMigrate]},
	KindVMMigrateEnd:   {"vm.migrate_end", read[VMMigrateEnd]},
	KindKeyRotate:      {"key.rotate", read[KeyRotate]},
	KindCARotate:       {"ca.rotate", read[CARotate]},
	KindTrustStep:      {"trust.step", read[TrustStep]},
	KindNodeTrust:      {"node.trust", read[NodeTrust]},
	KindNodeOffers:     {"node.offers", read[NodeOffers]},
	KindNodeDrain:      {"node.drain", read[NodeDrain]},
	KindNetworkCreate:  {"network.create", read[NetworkCreate]},
	KindNetworkUpdate:  {"network.update", read[NetworkUpdate]},
	KindNetworkDelete:  {"network.delete", read[NetworkDelete]},
	KindVMConsole:      {"vm.console", read[VMConsole]},
	KindDiskOpened:     {"disk.opened", read[DiskOpened]},
	KindVMClone:        {"vm.clone", read[VMClone]},
	KindVMRevert:       {"vm.revert", read[VMRevert]},
	KindVMFiles:        {"vm.files", read[VMFiles]},

	KindVMAsk:   {"vm.ask", read[VMAsk]},
	KindObserve: {"events.observe", read[Observe]},

	KindNodeRebuild:    {"node.rebuild", read[NodeRebuild]},
	KindNodeReboot:     {"node.reboot", read[NodeReboot]},
	KindScheduleSet:    {"schedule.set", read[ScheduleSet]},
	KindScheduleDelete: {"schedule.delete", read[ScheduleDelete]},
	KindProtectionSet:  {"vm.protect", read[ProtectionSet]},

	KindPeerSet:        {"peer.set", read[PeerSet]},
	KindPeerLimit:      {"peer.limit", read[PeerLimit]},
	KindPeerDelete:     {"peer.delete", read[PeerDelete]},
	KindReplicaSet:     {"replica.set", read[ReplicaSet]},
	KindReplicaPublish: {"replica.publish", read[ReplicaPublish]},
	KindReplicaDelete:  {"replica.delete", read[ReplicaDelete]},
	KindProtectionNote: {"vm.replicated", read[ProtectionNote]},
	KindVMTaken:        {"vm.taken", read[VMTaken]},
	KindVMRanAt:        {"vm.ran_at", read[VMRanAt]},
	KindWitnessSet:     {"witness.set", read[WitnessSet]},
	KindVMReclaim:      {"vm.reclaim", read[VMReclaim]},
	KindReplicaFollow:  {"replica.follow", read[ReplicaFollow]},

	KindBackupTargetSet:    {"backup_target.set", read[BackupTargetSet]},
	KindBackupTargetDelete: {"backup_target.delete", read[BackupTargetDelete]},
	KindVMRestore:          {"vm.restore", read[VMRestore]},
	KindVMOverwrite:        {"vm.overwrite", read[VMOverwrite]},
	KindBackupDelete:       {"backup.delete", read[BackupDelete]},
	KindBackupVerified:     {"backup_target.verified", read[BackupVerified]},
	KindGroupSet:           {"group.set", read[GroupSet]},
	KindGroupDelete:        {"group.delete", read[GroupDelete]},
	KindGroupLearn:         {"group.learn", read[GroupLearn]},
	KindFailoverBegin:      {"failover.begin", read[FailoverBegin]},
	KindFailoverTurn:       {"failover.turn", read[FailoverTurn]},
	KindFailoverScreen:     {"failover.screen", read[FailoverScreen]},
}

// wire is the data after the kind and the version.
type wire struct {
	Request string          `json:"request"`
	Actor   model.Actor     `json:"actor"`
	At      time.Time       `json:"at"`
	Body    json.RawMessage `json:"body"`
}

// Encode writes an envelope: a byte for the kind, a byte for the version, then JSON.
func Encode(e Envelope) ([]byte, error) {
	if e.Command == nil {
		return nil, model.Errorf(model.Invalid, "the envelope has no command")
	}
	kind := e.Command.Kind()
	if len(e.Request) == 0 || len(e.Request) > MaxRequest {
		return nil, model.Errorf(model.Invalid, "a request identifier has 1 to %d bytes, not %d",
			MaxRequest, len(e.Request))
	}
	body, err := json.Marshal(e.Command)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	text, err := json.Marshal(wire{Request: e.Request, Actor: e.Actor, At: e.At.UTC(), Body: body})
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	if len(text)+2 > MaxSize {
		return nil, model.Errorf(model.Invalid, "a %s of %d bytes is too large; the maximum is %d",
			kind, len(text), MaxSize)
	}
	return append([]byte{byte(kind), Version}, text...), nil
}

// Decode reads an encoded envelope. An error means that this code does not know the command, or that the log
// is damaged. The caller must not skip the command.
func Decode(p []byte) (Envelope, error) {
	if len(p) < 2 {
		return Envelope{}, fmt.Errorf("a command of %d bytes is too short", len(p))
	}
	if p[1] != Version {
		return Envelope{}, fmt.Errorf("version %d of command %d is newer than this daemon", p[1], p[0])
	}
	var w wire
	if err := Strict(p[2:], &w); err != nil {
		return Envelope{}, fmt.Errorf("decode command %d: %w", p[0], err)
	}
	cmd, err := DecodeBody(Kind(p[0]), w.Body)
	if err != nil {
		return Envelope{}, err
	}
	return Envelope{Request: w.Request, Actor: w.Actor, At: w.At, Command: cmd}, nil
}

// DecodeBody reads a command without its envelope, as written by json.Marshal.
func DecodeBody(kind Kind, body []byte) (Command, error) {
	f, known := formats[kind]
	if !known {
		return nil, fmt.Errorf("command %d is not known to this daemon", uint8(kind))
	}
	cmd, err := f.decode(body)
	if err != nil {
		return nil, fmt.Errorf("decode %s: %w", f.verb, err)
	}
	return cmd, nil
}

func read[C Command](body []byte) (Command, error) {
	var c C
	if err := Strict(body, &c); err != nil {
		return nil, err
	}
	return c, nil
}

// Strict reads JSON and refuses unknown fields. A node that ignored one would have a different record from
// the others.
func Strict(p []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(p))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return fmt.Errorf("read json: %w", err)
	}
	if _, err := d.Token(); err != io.EOF {
		return fmt.Errorf("bytes after the json at %d", d.InputOffset())
	}
	return nil
}

// MarshalJSON writes the text. Only this method reveals it.
func (s Secret) MarshalJSON() ([]byte, error) { return json.Marshal(s.Reveal()) }

// UnmarshalJSON reads the output of MarshalJSON.
func (s *Secret) UnmarshalJSON(p []byte) error {
	var text string
	if err := json.Unmarshal(p, &text); err != nil {
		return fmt.Errorf("read a secret: %w", err)
	}
	s.Secret = model.NewSecret(text)
	return nil
}
