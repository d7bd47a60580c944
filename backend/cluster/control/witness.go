package control

import (
	"context"
	"fmt"
	"maps"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
)

// tellEvery is the interval at which this cluster reports its machines to a witness that answers.
const tellEvery = 10 * time.Second

func (c *Control) tellWitness(ctx context.Context, w model.Witness) {
	c.mu.Lock()
	was := c.witnesses[w.Peer]
	c.mu.Unlock()
	if time.Since(was.Seen) < tellEvery {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, meetTime)
	defer cancel()
	err := c.cfg.Tell(ctx, w)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.witnesses == nil {
		c.witnesses = map[model.ClusterID]model.Contact{}
	}
	c.witnesses[w.Peer] = contactAfter(was, err, time.Now())
}

// silentWitnesses raises an alarm for each witness that has not answered for long.
func (c *Control) silentWitnesses(view *state.View, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var alarms []model.Alarm
	maps.DeleteFunc(c.witnesses, func(peer model.ClusterID, _ model.Contact) bool {
		_, err := view.Witness(peer)
		return err != nil
	})
	for _, w := range view.Witnesses() {
		contact := c.witnesses[w.Peer]
		peer, _ := view.Peer(w.Peer)
		a := model.Alarm{Code: "witness_silent", Severity: model.Warning, Object: "peer " + w.Peer.String()}
		_, noted := view.Condition(alarmKey(a)) // by an earlier leader
		if contact.Failing.IsZero() || !noted && now.Sub(contact.Failing) < failingMost {
			continue
		}
		a.Text = fmt.Sprintf("the witness of this cluster and %s has not worked since %s: %s; remove it with: drystone peer witness %s none",
			peer.Name, contact.Failing.Format("2006-01-02 15:04 MST"), contact.Problem, peer.Name)
		alarms = append(alarms, a)
	}
	c.silent = since(alarms, c.silent, now)
}
