package control

import (
	"fmt"
	"slices"
	"time"

	"drystone.example/drystone/backend/cluster/schedule"
	"drystone.example/drystone/backend/model"
)

// plansMost bounds each map of plans. A full map is emptied.
const plansMost = 10_000

// scheduleCache caches parsed schedules and their results. The leader looks at each machine every few seconds, while
// its snapshots change every few minutes. Only one goroutine uses them.
type scheduleCache struct {
	schedules map[string]*schedule.Schedule // by time zone and rules
	drops     map[model.VMID]drops
}

// drops are the snapshots of a machine that its schedule does not keep, as indexes into times.
type drops struct {
	by    *schedule.Schedule
	times []time.Time
	ahead int // the times from this index on are in the future
	old   []int
}

// read is like schedule.Parse, but parses the same zone and rules only once.
func (p *scheduleCache) read(s model.Schedule) (*schedule.Schedule, error) {
	key := fmt.Sprintf("%#v %#v", s.Zone, s.Rules)
	if known := p.schedules[key]; known != nil {
		return known, nil
	}
	parsed, err := schedule.Parse(s)
	if err != nil {
		return nil, err
	}
	if p.schedules == nil || len(p.schedules) >= plansMost {
		p.schedules = map[string]*schedule.Schedule{}
	}
	p.schedules[key] = parsed
	return parsed, nil
}

// drop is like schedule.Drop, for the snapshots of a machine. It computes the result anew only if the schedule or the
// times have changed.
//
// Times in the future come from a clock that was ahead, or show that this one is behind. The rules apply to these snapshots
// separately. Otherwise they would count as the newest, and each new snapshot would be deleted at once.
func (p *scheduleCache) drop(vm model.VMID, by *schedule.Schedule, times []time.Time) []int {
	ahead, _ := slices.BinarySearchFunc(times, time.Now().Add(model.WrongClock), time.Time.Compare)
	if known := p.drops[vm]; known.by == by && known.ahead == ahead && slices.EqualFunc(known.times, times, time.Time.Equal) {
		return known.old
	}
	if p.drops == nil || len(p.drops) >= plansMost {
		p.drops = map[model.VMID]drops{}
	}
	now := drops{by: by, times: times, ahead: ahead, old: by.Drop(times[:ahead])}
	for _, i := range by.Drop(times[ahead:]) {
		now.old = append(now.old, ahead+i)
	}
	p.drops[vm] = now
	return now.old
}
