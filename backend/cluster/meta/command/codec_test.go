package command

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drystone.example/drystone/backend/model"
)

var update = flag.Bool("update", false, "write golden files that are not there yet")

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func secret(s string) Secret { return Keep(model.NewSecret(s)) }

// examples has one command of each kind, with every field set.
func examples() []Command {
	seconds := int64(600)
	name, cpus, memory := "www", 4, model.Bytes(1<<30)
	boot := &model.Boot{
		Kernel: model.FileRef{Name: "k", SHA256: "ab", Size: 1},
		Initrd: model.FileRef{Name: "i", SHA256: "cd", Size: 2}, Append: "quiet",
	}
	node := model.Node{
		ID: 1, Name: "n1", Address: "10.0.0.1", API: "https://n1", Serial: "01", Version: "1",
		Voter: true, Joined: noon,
	}
	owner := UserCreate{ID: 2, Name: "kim", Role: model.Owner, PasswordHash: secret("phc")}
	cut := model.Stamp{Generation: 3, Number: 4}
	disks := []model.VMDisk{{Volume: 5}}
	return append([]Command{
		ClusterCreate{ID: 6, Name: "wall", CA: "pem", CAKey: secret("sealed"), GossipKey: secret("key"), Node: node, Owner: owner},
		TokenCreate{Token: model.JoinToken{ID: "t", SecretHash: "ab", Name: "n", Uses: 1, Expires: noon, Created: noon}},
		TokenRedeem{Token: "t", SecretHash: "ab", KeyHash: "cd", Node: node},
		TokenDelete{ID: "t"},
		NodeUpdate{Node: 1, Address: "a", API: "b", Version: "c", Serial: "d"},
		NodeVoter{Node: 1, Voter: true},
		NodeRemove{Node: 1, Lost: true},
		DiskAdd{Disk: model.Disk{ID: 7, Node: 1, Path: "/d", State: model.DiskOnline, Size: 8, Error: "e", Added: noon}},
		DiskUpdate{Disk: 7, State: model.DiskFailed, Path: "/e", Size: 9, Error: "e"},
		VolumeCreate{ID: 5, Name: "data", Use: model.VolumeImage, Size: 10, Copies: 2, Columns: []model.Column{
			{Members: []model.Member{{Disk: 7, State: model.Active}, {Disk: 8, State: model.Stale, Cutoff: cut}}},
		}},
		VolumeResize{Volume: 5, Size: 11},
		VolumeDelete{Volume: 5},
		VolumeAcquire{Volume: 5, Node: 1, Purpose: model.ForGuest, Generation: 12, Revision: 13},
		VolumeRelease{Volume: 5, Node: 1, Generation: 12},
		VolumeMembers{Volume: 5, Generation: 12, Revision: 13, Changes: []model.MemberChange{
			{Column: 1, Disk: 7, State: model.Stale, Cutoff: cut}, {Column: 2, Disk: 8},
		}},
		VMCreate{ID: 14, Name: "web", CPUs: 1, Memory: 2, Disks: disks, Boot: boot},
		VMUpdate{VM: 14, Name: &name, CPUs: &cpus, Memory: &memory, Disks: &disks, Boot: boot},
		VMPower{VM: 14, Power: model.PowerOn, Node: 1},
		VMPlace{VM: 14, Node: 1, Expected: 2},
		VMReport{VM: 14, Node: 1, State: model.VMFailed, Reason: "r"},
		VMDelete{VM: 14, Disks: true},
		owner,
		UserPassword{User: 2, PasswordHash: secret("phc"), Keep: "ab"},
		UserDelete{User: 2},
		SessionCreate{TokenHash: "ab", User: 2, Expires: noon, Address: "10.0.0.9"},
		SessionDelete{TokenHash: "ab"},
		SessionsPrune{},
		SnapshotCreate{Name: "monday", Cuts: []SnapshotCut{
			{ID: 15, Volume: 5, Holder: 1, Generation: 12, Revision: 13}, {ID: 16, Volume: 6},
		}},
		SnapshotDelete{Snapshot: 15},
		SnapshotRevert{Volume: 5, Snapshot: 15, Keep: 17, KeepName: "before", Cancel: true},
		VolumeTended{Volume: 5, Generation: 12, Tended: model.Tended{Trimmed: 13, Rests: 14, Begun: 15, Reverted: 16}},
		VolumeClone{
			ID: 17, Name: "twin", Use: model.VolumeDisk, Volume: 5, Snapshot: 15,
			Holder: 1, Generation: 12, Revision: 13,
		},
		VolumeDetach{Volume: 17, Generation: 1},
		VolumeMove{Volume: 5, Revision: 13, Moves: []model.Move{{Column: 1, From: 7, To: 8}, {Column: 2, From: 9}}},
		DiskDrain{Disk: 7, Cancel: true},
		DiskRemove{Disk: 7},
		ClusterSet{Balance: new(bool), RebuildAfter: &seconds},
		VolumeScrubbed{Volume: 5, Scrub: model.VolumeScrub{Ended: noon, Compared: 1, Skipped: 2, Different: 3, Diverged: 4}},
		DiskFound{Disk: 7, Node: 1, Claims: 2, Path: "/dev/sdb", Journal: 3, Error: "e", Gone: true, Twin: true},
		VMMigrate{VM: 14, Task: 17, From: 1, To: 2},
		VMMigrateEnd{VM: 14, Task: 17, From: 1, Moved: true},
		KeyRotate{Key: secret("key")},
		CARotate{Epoch: 3, CA: "pem", CAKey: secret("sealed"), Heritage: "older"},
		TrustStep{Keys: 4, Epoch: 5, Except: []model.NodeID{1}},
		NodeTrust{Node: 1, Trust: model.Trust{Keys: 4, Epoch: 5}},
		NodeDrain{Node: 1, Cancel: true},
		NetworkCreate{Network: model.Network{
			ID: 18, Name: "lan", Type: model.NetworkBridge, Bridge: "br0", VLAN: 7, Created: noon,
			Nodes: []model.NodeBridge{{Node: 1, Bridge: "br1"}},
		}},
		NetworkUpdate{Network: 18, Name: &name, Bridge: &name, Nodes: &[]model.NodeBridge{{Node: 1, Bridge: "br1"}}, VLAN: &cpus},
		NetworkDelete{Network: 18},
		NodeOffers{Node: 1, CPUs: []string{"Nehalem"}, QEMU: model.QEMU{Major: 7, Minor: 2}},
		VMConsole{VM: 14, Console: "screen", Writes: true, Closed: true},
		DiskOpened{Disk: 7, Node: 1, Claims: 2},
		VMClone{ID: 19, Name: "twin", VM: 14, MACs: []model.MAC{"52:54:00:00:00:01"}, Volumes: []VolumeClone{
			{ID: 17, Name: "twin-disk1", Use: model.VolumeDisk, Volume: 5, Snapshot: 15, Holder: 1, Generation: 12, Revision: 13},
		}, Seed: &Seed{User: secret("user"), Meta: secret("meta")}},
		VMRevert{VM: 14, KeepName: "before", Volumes: []VMRevertVolume{{Volume: 5, Snapshot: 15, Keep: 17}}},
		VMFiles{VM: 14, Snapshot: "monday", Path: "/etc/fstab"},
		VMAsk{VM: 14, Ask: model.AskShutdown},
		Observe{Begun: []model.Condition{{Key: "node 1", Event: model.Event{
			Kind: model.EventNodeLost, Time: noon, Node: model.Subject{ID: "1", Name: "n1"},
		}}}, Ended: []string{"node 2"}},
		NodeRebuild{Node: 1},
		NodeReboot{Node: 1, Done: true},
		ScheduleSet{First: true, Schedules: []model.Schedule{{
			ID: 20, Name: "hourly", Zone: "UTC", Rules: []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 24}}, Created: noon,
		}}},
		ScheduleDelete{Schedule: 20},
		ProtectionSet{VM: 14, Schedule: 20, Peer: 21},
		PeerSet{Token: "t", SecretHash: "ab", Peer: model.Peer{
			ID: 21, Name: "north", Roots: "pem", Nodes: []model.PeerNode{{ID: 22, Address: "10.1.0.1:8443"}}, Paired: noon,
			Limits: []model.Limit{{Rate: 1 << 20, From: "08:00", To: "18:00"}},
		}},
		PeerLimit{Peer: 21, Limits: []model.Limit{{Rate: 1 << 20}}},
		PeerDelete{Peer: 21},
		ReplicaSet{VM: 23, Peer: 21, Name: "db", Volumes: []model.ReplicaVolume{{Of: 24, Volume: 25}}, Grow: []ReplicaGrow{{Volume: 25, Size: 1 << 30}}},
		ReplicaPublish{
			VM: 23, Name: "monday", Taken: noon, Due: noon, Quiesced: true, Group: 26,
			Cuts:    []ReplicaCut{{SnapshotCut{ID: 26, Volume: 25, Holder: 1, Generation: 12, Revision: 13}, 1 << 30}},
			Machine: model.VM{ID: 23, Name: "db", Power: model.PowerOn, Created: noon}, Networks: []string{"lan"},
			Seed: &Seed{User: secret("user")}, Rules: []model.ScheduleRule{{When: "FREQ=HOURLY", Keep: 24}}, Zone: "UTC",
		},
		ReplicaDelete{VM: 23},
		ProtectionNote{VM: 14, Peer: 21, Sending: 27, Sent: 26, Problem: "p"},
		VMTaken{VM: 14, By: 21, Term: 2},
		VMReclaim{VM: 14, Term: 2},
		ReplicaFollow{VM: 14},
		BackupTargetSet{SecretKey: secret("secret"), RecoveryKey: secret("key"), Target: model.BackupTarget{
			ID: 28, Name: "cloud", URL: "https://s3.example.com/backups", Region: "eu-central-1", Depot: "ab", Added: noon, AccessKey: "a",
		}},
		BackupTargetDelete{Target: 28},
		VMRestore{Machine: model.VM{ID: 29, Name: "db", Power: model.PowerOff, Created: noon}, Seed: &Seed{User: secret("user")}},
		BackupDelete{Target: 28, Machine: "web", Backup: "monday"},
		BackupVerified{Target: 28, Damage: "d"},
		VMOverwrite{VM: 14, KeepName: "before", Done: true, Backup: "monday", Volumes: []VMOverwriteVolume{
			{SnapshotCut: SnapshotCut{ID: 15, Volume: 5, Holder: 1, Generation: 12, Revision: 13}, Size: 4096},
		}},
	}, failoverExamples()...)
}

func failoverExamples() []Command {
	group := model.Group{
		ID: 28, Name: "shop", Owner: 6, Peer: 21, Term: 1, Machines: []model.GroupMachine{{VM: 14, Name: "web", Stage: 2, Delay: 30}}, Created: noon,
	}
	moves := model.FailoverMachine{
		GroupMachine: group.Machines[0], On: true, Snapshot: 26, Point: 31, Next: 32, Aside: []string{"a"}, Taken: noon, Term: 3, Schedule: 20, Backup: 28, Networks: []model.NetworkID{18}, Test: 30, Started: noon, Kept: "k", Problem: "p",
	}
	steps := []model.FailoverStep{{State: model.FailoverSending, Began: noon}}
	return []Command{
		GroupSet{Group: group},
		GroupDelete{Group: 28},
		GroupLearn{Peer: 21, Groups: []model.Group{group}},
		FailoverBegin{Failover: model.Failover{
			ID: 29, Key: "k", Kind: model.FailoverPlanned, Group: 28, Name: "shop", From: 6, To: 21, State: model.FailoverSending, Commit: true, By: "kim",
			Machines: []model.FailoverMachine{moves}, Steps: steps, Problem: "p", Other: steps,
			Accepted: "a", Checks: []model.Check{{Code: "c", Verdict: model.CheckOK, Value: "v", Text: "t"}},
		}},
		FailoverTurn{
			Failover: 29, From: model.FailoverSending, To: model.FailoverStopping, Problem: "p",
			Machines: []model.FailoverMachine{moves}, Other: steps,
		},
		VMRanAt{VM: 14, Peer: 21, Settled: true},
		WitnessSet{Witness: model.Witness{Peer: 21, Address: "10.2.0.1:7422"}, Token: secret("token")},
		FailoverScreen{Screen: model.FailoverScreen{Failover: 29, VM: 14, Taken: noon, PNG: []byte("png")}},
	}
}

func envelope(c Command) Envelope {
	return Envelope{
		Request: "r1", At: noon, Command: c,
		Actor: model.Actor{User: "kim", UserID: 2, Role: model.Owner, Address: "10.0.0.9", Request: "x"},
	}
}

// Every kind that was ever written can be read with its old meaning. The file of a kind is written once,
// with -update, and never changes.
func TestGolden(t *testing.T) {
	all := examples()
	if len(all) != len(formats) {
		t.Errorf("there are %d examples for %d kinds", len(all), len(formats))
	}
	for i, c := range all {
		t.Run(c.Kind().String(), func(t *testing.T) {
			if i > 0 && c.Kind() <= all[i-1].Kind() {
				t.Errorf("kind %d comes after kind %d", c.Kind(), all[i-1].Kind())
			}
			data, err := Encode(envelope(c))
			if err != nil {
				t.Fatalf("Encode: %v", err)
			}
			path := filepath.Join("testdata", fmt.Sprintf("%03d-%d", c.Kind(), Version))
			if _, err := os.Stat(path); *update && os.IsNotExist(err) {
				if err := os.WriteFile(path, data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			golden, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(golden, data) {
				t.Errorf("it is now written as\n%s\nand was\n%s", data, golden)
			}
			got, err := Decode(golden)
			if err != nil {
				t.Fatalf("Decode: %v", err)
			}
			again, err := Encode(got)
			if err != nil || !bytes.Equal(again, golden) {
				t.Errorf("read and written again it is\n%s, %v\nand was\n%s", again, err, golden)
			}
			if got.Command.Object() != c.Object() || got.Command.Object() == "" {
				t.Errorf("its object is %q, was %q", got.Command.Object(), c.Object())
			}
		})
	}
}

func TestDecodeRefuses(t *testing.T) {
	good, err := Encode(envelope(TokenDelete{ID: "t"}))
	if err != nil {
		t.Fatal(err)
	}
	change := func(at int, b byte) []byte {
		p := bytes.Clone(good)
		p[at] = b
		return p
	}
	tests := []struct {
		name string
		p    []byte
		want string
	}{
		{"nothing", nil, "0 bytes"},
		{"a kind to come", change(0, 200), "command 200 is not known"},
		{"a version to come", change(1, 2), "version 2"},
		{"cut", good[:len(good)-3], "read json"},
		{"something behind", append(bytes.Clone(good), '!'), "after the json"},
		{"a field to come", bytes.Replace(good, []byte(`"request"`), []byte(`"reQuesT2"`), 1), "unknown field"},
		{"a field of the body to come", bytes.Replace(good, []byte(`{"id"`), []byte(`{"x":1,"id"`), 1), "unknown field"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			_, err := Decode(test.p)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("Decode: got %v, want an error with %q", err, test.want)
			}
		})
	}
}

func TestEncodeRefuses(t *testing.T) {
	large := envelope(TokenDelete{ID: strings.Repeat("x", MaxSize)})
	unnamed := envelope(TokenDelete{ID: "t"})
	unnamed.Request = ""
	long := envelope(TokenDelete{ID: "t"})
	long.Request = strings.Repeat("x", MaxRequest+1)
	for name, e := range map[string]Envelope{
		"too large": large, "no request": unnamed, "long request": long, "no command": {Request: "r"},
	} {
		if _, err := Encode(e); model.CodeOf(err) != model.Invalid {
			t.Errorf("%s: got %v, want %s", name, err, model.Invalid)
		}
	}
}

// Only the codec writes a secret.
func TestSecretsStayIn(t *testing.T) {
	c := UserCreate{Name: "kim", PasswordHash: secret("hush")}
	text, err := json.Marshal(c)
	if err != nil || !strings.Contains(string(text), "hush") {
		t.Errorf("the codec wrote %s, %v", text, err)
	}
	var log bytes.Buffer
	slog.New(slog.NewTextHandler(&log, nil)).Info("x", "command", c, "secret", c.PasswordHash)
	fmt.Fprintf(&log, "%v %+v %#v %s", c, c, c, c.PasswordHash)
	if strings.Contains(log.String(), "hush") {
		t.Errorf("a secret was logged: %s", log.String())
	}
}

// Every decoded command can be encoded again with the same effect. No input causes a crash.
func FuzzDecode(f *testing.F) {
	for _, c := range examples() {
		data, err := Encode(envelope(c))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		e, err := Decode(p)
		if err != nil {
			return
		}
		data, err := Encode(e)
		if err != nil {
			return // no encoder would write such a request
		}
		again, err := Decode(data)
		if err != nil {
			t.Fatalf("Decode of what was encoded: %v\n%s", err, data)
		}
		third, err := Encode(again)
		if err != nil || !bytes.Equal(data, third) {
			t.Errorf("encoded again: %v\n%s\nwas\n%s", err, third, data)
		}
	})
}
