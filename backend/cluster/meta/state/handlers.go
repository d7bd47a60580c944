package state

import (
	"encoding/json"
	"fmt"

	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/cluster/meta/command"
)

// handlers has a line for every kind of command that ever existed.
var handlers = byKind(
	on((*tx).clusterCreate),
	on((*tx).clusterSet),
	on((*tx).keyRotate),
	on((*tx).caRotate),
	on((*tx).trustStep),
	onVoid((*tx).observe),

	on((*tx).tokenCreate),
	on((*tx).tokenRedeem),
	onVoid((*tx).tokenDelete),
	on((*tx).nodeUpdate),
	on((*tx).nodeVoter),
	on((*tx).nodeTrust),
	on((*tx).nodeOffers),
	on((*tx).nodeDrain),
	on((*tx).nodeRebuild),
	on((*tx).nodeReboot),
	on((*tx).nodeRemove),

	on((*tx).userCreate),
	on((*tx).userPassword),
	on((*tx).userDelete),
	on((*tx).sessionCreate),
	onVoid((*tx).sessionDelete),
	on((*tx).sessionsPrune),

	on((*tx).diskAdd),
	on((*tx).diskUpdate),
	on((*tx).diskFound),
	on((*tx).diskOpened),
	on((*tx).diskDrain),
	on((*tx).diskRemove),

	on((*tx).volumeCreate),
	on((*tx).volumeResize),
	on((*tx).volumeDelete),
	on((*tx).volumeAcquire),
	on((*tx).volumeRelease),
	on((*tx).volumeMembers),
	on((*tx).volumeMove),
	on((*tx).volumeScrubbed),
	on((*tx).volumeTended),
	on((*tx).volumeClone),
	on((*tx).volumeDetach),
	on((*tx).snapshotCreate),
	on((*tx).snapshotDelete),
	on((*tx).snapshotRevert),

	on((*tx).vmCreate),
	on((*tx).vmUpdate),
	on((*tx).vmPower),
	on((*tx).vmPlace),
	on((*tx).vmReport),
	on((*tx).vmAsk),
	on((*tx).vmMigrate),
	on((*tx).vmMigrateEnd),
	onVoid((*tx).vmConsole),
	onVoid((*tx).vmFiles),
	on((*tx).vmClone),
	on((*tx).vmRevert),
	on((*tx).vmDelete),

	on((*tx).networkCreate),
	on((*tx).networkUpdate),
	on((*tx).networkDelete),

	on((*tx).scheduleSet),
	on((*tx).scheduleDelete),
	on((*tx).protectionSet),
	on((*tx).protectionNote),

	on((*tx).peerSet),
	on((*tx).peerLimit),
	on((*tx).peerDelete),
	on((*tx).replicaSet),
	onVoid((*tx).replicaPublish),
	on((*tx).replicaFollow),
	on((*tx).replicaDelete),
	on((*tx).vmTaken),
	on((*tx).vmRanAt),
	on((*tx).vmReclaim),

	on((*tx).backupTargetSet),
	on((*tx).backupTargetDelete),
	onVoid((*tx).backupDelete),
	on((*tx).backupVerified),
	on((*tx).vmRestore),
	on((*tx).vmOverwrite),

	on((*tx).groupSet),
	onVoid((*tx).groupLearn),
	onVoid((*tx).witnessSet),
	on((*tx).groupDelete),
	on((*tx).failoverBegin),
	on((*tx).failoverTurn),
	onVoid((*tx).failoverScreen),
)

// A handler applies the commands of one kind and decodes their results.
type handler struct {
	kind   command.Kind
	apply  func(*tx, command.Command) (any, error)
	decode func([]byte) (any, error)
}

// on makes a handler from a method of tx. The method may return a result together with an error, and a nil
// result.
func on[C command.Returning[R], R any](method func(*tx, C) (*R, error)) handler {
	var zero C
	return handler{
		kind: zero.Kind(),
		apply: func(x *tx, cmd command.Command) (any, error) {
			result, err := method(x, cmd.(C)) //nolint:errcheck,forcetypeassert // byKind found the handler by C's kind
			if result == nil {
				return nil, err
			}
			return *result, err
		},
		decode: func(p []byte) (any, error) {
			var result R
			if err := json.Unmarshal(p, &result); err != nil {
				return nil, err
			}
			return result, nil
		},
	}
}

// onVoid makes the handler of a command that returns nothing.
func onVoid[C command.Returning[command.Nothing]](method func(*tx, C) error) handler {
	h := on(func(x *tx, c C) (*command.Nothing, error) { return nil, method(x, c) })
	h.decode = func([]byte) (any, error) { return nil, nil }
	return h
}

func byKind(list ...handler) map[command.Kind]handler {
	all := map[command.Kind]handler{}
	for _, h := range list {
		_, twice := all[h.kind]
		must.That(!twice, "%s has two handlers", h.kind)
		all[h.kind] = h
	}
	return all
}

func (x *tx) apply(cmd command.Command) (any, error) {
	h, err := handlerOf(cmd.Kind())
	if err != nil {
		return nil, err
	}
	return h.apply(x, cmd)
}

// DecodeResult reads the JSON of a command's result. It contains no secrets.
func DecodeResult(k command.Kind, p []byte) (any, error) {
	h, err := handlerOf(k)
	if err != nil {
		return nil, err
	}
	return h.decode(p)
}

func handlerOf(k command.Kind) (handler, error) {
	h, known := handlers[k]
	if !known {
		return handler{}, fmt.Errorf("command %d is not known to this daemon", uint8(k))
	}
	return h, nil
}
