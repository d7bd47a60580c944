// Package command defines all changes to the replicated record.
//
// A command is data. The proposer chooses its identifiers, and the envelope carries the time, so that
// applying the command has the same result on every node and at every replay. Package state decides the
// effect of a command and the reasons to refuse it. Each command's type names the type of its result here.
//
// Nodes are upgraded one after the other, and a node stops when it meets an unknown command or field. So
// there is one rule for additions to commands or rows: nothing new is proposed before all nodes know it,
// which is when the cluster has reached its level.
//
//   - A new kind or field is entered in [Since] with the next model.Level, and a new field is omitted when
//     it is empty. Package meta then enforces the rule.
//   - An existing command gets a new effect or accepts new values only where package state finds the
//     cluster's level high enough, so that all nodes apply it alike.
//   - The shape of each level is kept in state/testdata. Its test reports missing entries.
package command

import (
	"time"

	"drystone.example/drystone/backend/model"
)

// A Kind is the first byte of an encoded command. Values are appended, never reused and never renumbered,
// because logs are kept longer than the code that wrote them.
type Kind uint8

// All kinds.
const (
	KindClusterCreate Kind = 1
	KindTokenCreate   Kind = 2
	KindTokenRedeem   Kind = 3
	KindTokenDelete   Kind = 4
	KindNodeUpdate    Kind = 5
	KindNodeVoter     Kind = 6
	KindNodeRemove    Kind = 7
	KindDiskAdd       Kind = 8
	KindDiskUpdate    Kind = 9
	KindVolumeCreate  Kind = 10
	KindVolumeResize  Kind = 11
	KindVolumeDelete  Kind = 12
	KindVolumeAcquire Kind = 13
	KindVolumeRelease Kind = 14
	KindVolumeMembers Kind = 15
	KindVMCreate      Kind = 16
	KindVMUpdate      Kind = 17
	KindVMPower       Kind = 18
	KindVMPlace       Kind = 19
	KindVMReport      Kind = 20
	KindVMDelete      Kind = 21
	KindUserCreate    Kind = 22
	KindUserPassword  Kind = 23
	KindUserDelete    Kind = 24
	KindSessionCreate Kind = 25
	KindSessionDelete Kind = 26
	KindSessionsPrune Kind = 27

	KindSnapshotCreate Kind = 28

	KindSnapshotDelete Kind = 31
	KindSnapshotRevert Kind = 32
	KindVolumeTended   Kind = 33
	KindVolumeClone    Kind = 34
	KindVolumeDetach   Kind = 35
	KindVolumeMove     Kind = 37
	KindDiskDrain      Kind = 38
	KindDiskRemove     Kind = 39
	KindClusterSet     Kind = 40
	KindVolumeScrubbed Kind = 42
	KindDiskFound      Kind = 43
	KindVMMigrate      Kind = 46
	KindVMMigrateEnd   Kind = 47
	KindKeyRotate      Kind = 48
	KindCARotate       Kind = 49
	KindTrustStep      Kind = 50
	KindNodeTrust      Kind = 51
	KindNodeDrain      Kind = 52
	KindNetworkCreate  Kind = 56
	KindNetworkUpdate  Kind = 57
	KindNetworkDelete  Kind = 58
	KindNodeOffers     Kind = 60
	KindVMConsole      Kind = 63
	KindDiskOpened     Kind = 64
	KindVMClone        Kind = 65
	KindVMRevert       Kind = 66
	KindVMFiles        Kind = 67

	KindVMAsk   Kind = 70
	KindObserve Kind = 71

	KindNodeRebuild    Kind = 72
	KindNodeReboot     Kind = 73
	KindScheduleSet    Kind = 80
	KindScheduleDelete Kind = 81
	KindProtectionSet  Kind = 82

	KindPeerSet        Kind = 90
	KindPeerLimit      Kind = 91
	KindPeerDelete     Kind = 92
	KindReplicaSet     Kind = 93
	KindReplicaPublish Kind = 94
	KindReplicaDelete  Kind = 95
	KindProtectionNote Kind = 96
	KindVMTaken        Kind = 97
	KindVMReclaim      Kind = 98
	KindReplicaFollow  Kind = 99

	KindBackupTargetSet    Kind = 104
	KindBackupTargetDelete Kind = 105
	KindVMRestore          Kind = 106
	KindBackupDelete       Kind = 107
	KindBackupVerified     Kind = 108
	KindVMOverwrite        Kind = 109
	KindGroupSet           Kind = 110
	KindGroupDelete        Kind = 111
	KindGroupLearn         Kind = 112
	KindFailoverBegin      Kind = 113
	KindFailoverTurn       Kind = 114
	KindVMRanAt            Kind = 115
	KindWitnessSet         Kind = 116
	KindFailoverScreen     Kind = 117
)

// A Command is one change. Every node applies it, in the order of the log.
type Command interface {
	Kind() Kind
	// Object names the changed object for the audit row: "volume 0123456789abc".
	Object() string
}

// An Envelope is a command with the data that the log needs about its request.
type Envelope struct {
	// Request identifies the request, in at most MaxRequest bytes. If the same envelope is applied twice,
	// because an answer was lost, it takes effect once.
	Request string
	Actor   model.Actor
	At      time.Time // the leader's time of the proposal; a command uses no other clock
	Command Command
}

// MaxRequest is the longest identifier of a request, in bytes.
const MaxRequest = 64

// A Secret is a model.Secret in a command. Only the codec of this package writes its text. All other output
// is [redacted].
type Secret struct{ model.Secret }

// Keep wraps a secret for a command.
func Keep(s model.Secret) Secret { return Secret{Secret: s} }

// String returns the kind's verb in the audit log.
func (k Kind) String() string {
	if f, ok := formats[k]; ok {
		return f.verb
	}
	return "unknown"
}
