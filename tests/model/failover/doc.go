// Package failover is an executable specification of the ownership of a group of machines that two clusters
// protect together. It explores every order of writes, snapshots, faults, operations and answers within
// small bounds, and then long random walks. backend/protection/failover and backend/cluster/meta/state/failover_turn.go follow
// it. When a rule changes, change the model first.
//
// The rules are in steps.go, replicate.go and operator.go, their invariants in rules.go. Each mistake in
// mistakes.go leaves one rule out and must be caught.
//
// A cluster is one atomic unit here. If a leader is lost between two steps, its successor takes the next
// step later, because everything that a step needs is in the record. Failures within a cluster, time, bytes
// and the configuration of machines are not in the model. Pools get full, clusters are lost for good, and operators delete
// machines by mistake. Copies may come late: any other step may come before them.
//
// The states of the model and their names in the product:
//
//	Owner, Leaving Hand     source: stopping, finishing
//	Fenced                  source: given
//	Conflict                source: given, with guests that ran until it heard of the failover
//	KeepOwner, KeepOther    dr resolve
//	Trial                   target: taking, starting, trial
//	Trial, Leaving Switch   target: taking with an older snapshot, switching
//	Trial, Leaving Back     target: returning
//	Owner that Ends         target: protecting
//	Owner, after that       target: done
//	GiveUp                  vm protect --no-peer, or --to another cluster
//
// The witness is backend/protection/witness. A cluster of the product asks it before each start of a guest, instead of once
// after its own start. If only the witness answers, guests that run already go on until the clusters meet.
package failover
