package state

import (
	"slices"

	"drystone.example/drystone/backend/model"
)

// The cluster's level is the lowest level that its members have reported. It never decreases. In the log, a
// command that needs a higher level can only come after the command that raised the level. In a snapshot,
// the head names the level. So a daemon with too low a level stops there, before it reads anything unknown.

// levelCorrected is the lowest level of the cluster in which some commands have a corrected effect. Below it, nodes of older
// releases apply the same commands, and must get the same record.
const levelCorrected = 3

// level returns the cluster's level, or zero before its first command.
func (t tables) level() int {
	row, _ := t.cluster.get(clusterKey)
	return row.Level
}

// Level returns the level of the record's content; see model.Level.
func (v *View) Level() int { return v.level() }

// levelIsDue raises the cluster's level after the last member has reached a higher one.
func (x *tx) levelIsDue() error {
	row, err := x.clusterNow()
	if err != nil {
		return err
	}
	levels := make([]int, 0, x.nodes.rows.len())
	for _, n := range x.nodes.rows.all() {
		levels = append(levels, n.Level)
	}
	lowest := slices.Min(levels)
	if lowest <= row.Level {
		return nil
	}
	row.Level = lowest
	return put(x, &x.cluster, row)
}

// known refuses a record with a level that is too high for this daemon.
func known(level int) error {
	if level <= model.Level {
		return nil
	}
	return model.Errorf(model.Conflict, "this daemon (%s) is too old for its cluster: install the version that "+
		"the other nodes have (the cluster has level %d, this daemon %d)", model.Version, level, model.Level)
}
