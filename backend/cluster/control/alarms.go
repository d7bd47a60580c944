package control

import (
	"cmp"
	"fmt"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/placement"
	"drystone.example/drystone/backend/model"
)

// troubles has the data for alarms that comes neither from the record nor from the reports about the disks' space.
type troubles struct {
	blocked map[model.DiskID]string // why a draining disk does not become empty
	ailing  map[model.DiskID]model.Ailment
	stuck   map[model.DiskID]string      // why a disk that should be retired is not
	short   map[model.NodeID]model.Bytes // how much space the file system for the record lacks
}

// alarms returns the alarms about space and disks. They depend only on the record and on the nodes' reports.
func alarms(view *state.View, disks []placement.Disk, t troubles) (out []model.Alarm) {
	var size, free model.Bytes
	for _, d := range disks {
		rec, err := view.Disk(d.ID)
		switch {
		case err != nil:
			continue
		case rec.State == model.DiskFailed || rec.Damaged:
			out = append(out, model.Alarm{
				Code: "disk_failed", Severity: model.Warning, Object: "disk " + d.ID.String(),
				Text: fmt.Sprintf("disk %s has failed: %s; remove it from the pool with: drystone disk remove", d.ID, rec.Error),
			})
			continue
		case t.blocked[d.ID] != "":
			out = append(out, model.Alarm{
				Code: "drain_blocked", Severity: model.Warning, Object: "disk " + d.ID.String(),
				Text: fmt.Sprintf("disk %s cannot leave the pool yet: %s", d.ID, t.blocked[d.ID]),
			})
		}
		out = append(out, diskHealthAlarms(rec, rec.Retired() && used(view, d.ID), t)...)
		if twin := rec.Twin; twin.Node != 0 {
			out = append(out, model.Alarm{
				Code: "disk_twice", Severity: model.Serious, Object: "disk " + d.ID.String(),
				Text: fmt.Sprintf("disk %s was found twice, on %s and as %s on %s: one of the two is a copy of the other; "+
					"the second one is not used; unplug it, or delete its file", d.ID, nodeName(view, rec.Node), twin.Path, nodeName(view, twin.Node)),
			})
		}
		if !d.Up {
			continue
		}
		size, free = size+d.Size, free+d.Free
		if share, level := fullness(d.Size-d.Free, d.Size); level != "" {
			out = append(out, model.Alarm{
				Code: "disk_full", Severity: level, Object: "disk " + d.ID.String(),
				Text: fmt.Sprintf("disk %s is %d %% full%s", d.ID, share, waits(level, "on it ")),
			})
		}
	}
	if share, level := fullness(size-free, size); level != "" {
		out = append(out, model.Alarm{
			Code: "pool_full", Severity: level, Object: "pool",
			Text: fmt.Sprintf("the pool is %d %% full%s; add disks or delete volumes", share, waits(level, "")),
		})
	}
	if short := placement.Short(disks); short > 0 {
		out = append(out, model.Alarm{
			Code: "reserve_gone", Severity: model.Warning, Object: "pool",
			Text: fmt.Sprintf("the pool has too little free space: after the loss of a node, %d MiB of its data could not be rebuilt; add disks or delete volumes", short>>20),
		})
	}
	out = append(out, sharedNodeAlarm(view)...)
	return append(out, nodeFullAlarms(view.Nodes(), t.short)...)
}

// sharedNodeAlarm returns the alarm for columns with several copies on one node. The loss of that node would destroy
// them together.
func sharedNodeAlarm(view *state.View) []model.Alarm {
	columns, volumes := 0, 0
	for _, v := range view.Volumes() {
		if n := view.Sharing(v); n > 0 {
			columns, volumes = columns+n, volumes+1
		}
	}
	if columns == 0 {
		return nil
	}
	return []model.Alarm{{
		Code: "copies_share_node", Severity: model.Warning, Object: "pool",
		Text: fmt.Sprintf("%d columns of %d volumes have several copies on the same node, and would lose them together with that node; "+
			"the copies are moved apart as soon as another node has space", columns, volumes),
	}}
}

// nodeFullAlarms returns the alarms for nodes that may soon be unable to write their record.
func nodeFullAlarms(nodes []model.Node, short map[model.NodeID]model.Bytes) (out []model.Alarm) {
	for _, n := range nodes {
		if lacks := short[n.ID]; lacks > 0 {
			out = append(out, model.Alarm{
				Code: "node_full", Severity: model.Serious, Object: "node " + n.ID.String(),
				Text: fmt.Sprintf("node %s is running out of space for its record: free %d MiB in the file system of its folder, "+
					"usually /var/lib/drystone, but delete nothing in this folder; the node stops when the file system is full",
					n.Name, (lacks+1<<20-1)>>20),
			})
		}
	}
	return out
}

// diskHealthAlarms returns the alarms for a disk that is going bad or is slow.
func diskHealthAlarms(d model.Disk, used bool, t troubles) (out []model.Alarm) {
	errors, slow := t.ailing[d.ID].Errors, t.ailing[d.ID].Slow
	alarm := func(code string, severity model.Severity, format string, args ...any) {
		out = append(out, model.Alarm{
			Code: code, Severity: severity, Object: "disk " + d.ID.String(),
			Text: fmt.Sprintf("disk %s "+format, append([]any{d.ID}, args...)...),
		})
	}
	switch {
	case d.Retired() && used:
		alarm("disk_retired", model.Warning,
			"is retired: %d of its blocks were found damaged; its data is being moved to other disks", d.Drain.Errors)
	case d.Retired():
		alarm("disk_retired", model.Warning,
			"is retired: %d of its blocks were found damaged; it is empty now; replace it, and remove it from the pool with: drystone disk remove",
			d.Drain.Errors)
	case t.stuck[d.ID] != "":
		alarm("disk_bad", model.Serious, "is going bad: %d of its blocks were found damaged; it cannot be retired: %s",
			errors-d.Forgiven, t.stuck[d.ID])
	}
	if dev := t.ailing[d.ID].Device; dev.Health == model.HealthFailing {
		alarm("disk_failing", model.Serious,
			"is about to fail, as the device itself reports (%s, serial number %s); move its data to other disks with: drystone disk remove %s",
			cmp.Or(dev.Model, "unknown model"), cmp.Or(dev.Serial, "unknown"), d.ID)
	}
	switch silent := t.ailing[d.ID].Silent; {
	case silent.Lasts:
		alarm("disk_silent", model.Serious,
			"does not answer; guests use the other copies of its data; check the device and its cable, or replace it")
	case silent.Most > 0:
		alarm("disk_silent", model.Warning, "did not answer for %s within the last hour; check the device and its cable",
			silent.Most.Round(time.Second))
	}
	switch {
	case slow.Volumes == 0:
	case slow.Until.IsZero() && slow.Times == 0:
		alarm("disk_slow", model.Warning,
			"is slower than the others: one request in a hundred takes %s or more; it has to stay in use for now", slow.Took)
	default:
		alarm("disk_slow", model.Warning,
			"is slower than the others: one request in a hundred took %s or more; %d volumes stopped using it for a while within the last hour, up to %d times each",
			slow.Took, slow.Volumes, slow.Times)
	}
	return out
}

// waits describes the effect of a full disk or pool on guests.
func waits(level model.Severity, where string) string {
	if level != model.Critical {
		return ""
	}
	return ": writes that need new space " + where + "wait until space is free"
}

// fullness returns the used share in percent, and the severity of the alarm for it.
func fullness(used, size model.Bytes) (share int, level model.Severity) {
	if size <= 0 {
		return 0, ""
	}
	share = placement.Full(used, size)
	switch {
	case share >= model.FullCritical:
		return share, model.Critical
	case share >= model.FullNoNew:
		return share, model.Serious
	case share >= model.FullWarning:
		return share, model.Warning
	}
	return share, ""
}

func nodeName(view *state.View, id model.NodeID) string {
	if n, err := view.Node(id); err == nil {
		return n.Name
	}
	return id.String()
}
