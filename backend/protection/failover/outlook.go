package failover

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/protection/replica"
)

// outlookPath is the path of the request for an outlook, which the target sends for the checks before a failover.
const outlookPath = "dr/outlook"

const (
	// clocksApart is the largest accepted difference between the clocks of two clusters. Schedules and the
	// times in reports depend on the clocks.
	clocksApart = 5 * time.Second
	// rehearsedWithin is the largest accepted age of the last rehearsal.
	rehearsedWithin = 90 * 24 * time.Hour
)

// An outlook is a cluster's report about itself and about machines that may leave it.
type outlook struct {
	Now      time.Time `json:"now,omitzero"` // the cluster's clock; zero if its release does not report it
	Machines []leaving `json:"machines"`
}

// A leaving is the state of a machine in its present cluster.
type leaving struct {
	VM    model.VMID `json:"vm"`
	Here  bool       `json:"here"` // the cluster has the machine
	On    bool       `json:"on,omitempty"`
	Agent bool       `json:"agent,omitempty"` // the machine's guest agent answers
	Disc  bool       `json:"disc,omitempty"`  // one of its drives holds a disc
}

// outlookFor answers the request for an outlook, from a peer that may take machines over.
func (e *Executor) outlookFor(ctx context.Context, _ model.Peer, req *http.Request) (any, error) {
	var ask outlook
	if err := replica.Decode(req, &ask); err != nil {
		return nil, err
	}
	if len(ask.Machines) > model.MaxGroupMachines {
		return nil, model.Errorf(model.Invalid, "a failover has at most %d machines", model.MaxGroupMachines)
	}
	view, err := e.Meta.View(ctx)
	if err != nil {
		return nil, err
	}
	answers := e.Agents(ctx)
	out := outlook{Now: time.Now().UTC()}
	for _, m := range ask.Machines {
		one := leaving{VM: m.VM}
		if vm, err := view.VM(m.VM); err == nil {
			one = leaving{VM: m.VM, Here: true, On: vm.Power == model.PowerOn || vm.Runs(), Agent: answers[vm.ID]}
			for _, d := range vm.CDROMs {
				one.Disc = one.Disc || d.Image != 0
			}
		}
		out.Machines = append(out.Machines, one)
	}
	return out, nil
}

// inspectSource asks the source about the machines of a failover. If the source has an older release, inspectSource
// asks about each machine separately, and learns less.
func (e *Executor) inspectSource(ctx context.Context, p model.Peer, f model.Failover) (out outlook, err error) {
	var ask outlook
	for _, m := range f.Machines {
		ask.Machines = append(ask.Machines, leaving{VM: m.VM})
	}
	if err := replica.CallPeer(ctx, e.Dial, p, outlookPath, ask, &out); err == nil && len(out.Machines) == len(f.Machines) {
		return out, nil
	}
	out = outlook{}
	for _, m := range f.Machines {
		there, err := replica.Ask(ctx, e.Dial, p, m.VM)
		if err != nil {
			return out, err
		}
		out.Machines = append(out.Machines, leaving{VM: m.VM, Here: there.Here, On: there.On})
	}
	return out, nil
}

// checkOther asks the source about the machines, and sets On of those that are on in f.Machines.
func (e *Executor) checkOther(ctx context.Context, view *state.View, f model.Failover) []model.Check {
	p, err := view.Peer(f.From)
	if err != nil {
		return []model.Check{blocks(checkSource, "", "the cluster that runs %s is not paired with this one", f.Name)}
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	began := time.Now()
	there, err := e.inspectSource(ctx, p, f)
	took := time.Since(began)
	if f.Kind == model.FailoverUnplanned {
		return []model.Check{checkSilence(p, f, there, err)}
	}
	if err != nil {
		return []model.Check{blocks(checkSource, "", "the cluster %s does not answer, but a planned failover needs it", p.Name)}
	}
	for i, m := range there.Machines {
		if !m.Here {
			return []model.Check{blocks(checkSource, f.Machines[i].Name, "the cluster %s does not have the machine %s", p.Name, f.Machines[i].Name)}
		}
		f.Machines[i].On = m.On
	}
	list := []model.Check{fine(checkSource, took.Round(time.Millisecond).String(), "the cluster %s answers and has the machines", p.Name)}
	if there.Now.IsZero() {
		return list
	}
	return append(list, checkClock(p, there.Now.Sub(began.Add(took/2))), checkAgents(f, there), checkDiscs(p, f, there))
}

// checkSilence checks for an unplanned failover that the source is lost. If the source answers and has the machines,
// the check blocks the failover, because a planned one loses no data.
func checkSilence(p model.Peer, f model.Failover, there outlook, err error) model.Check {
	switch {
	case model.CodeOf(err) == model.Unavailable:
		return fine(checkSource, "", "the cluster %s does not answer", p.Name)
	case err != nil:
		return warns(checkSource, "", "the cluster %s answers, but does not report whether it has the machines: %s", p.Name, sentence(err))
	}
	for _, m := range there.Machines {
		if m.Here {
			return blocks(checkSource, "", "the cluster %s answers, so a planned failover is possible, which loses no data: drystone dr planned %s", p.Name, f.Name)
		}
	}
	return warns(checkSource, "", "the cluster %s answers, but does not have %s any more: only the copies here are left", p.Name, f.Name)
}

func warns(code, value, format string, args ...any) model.Check {
	return model.Check{Code: code, Verdict: model.CheckWarns, Value: value, Text: fmt.Sprintf(format, args...)}
}

func checkClock(p model.Peer, off time.Duration) model.Check {
	value := off.Abs().Round(100 * time.Millisecond).String()
	if off.Abs() > clocksApart {
		return warns("clock", value, "the clocks of the two clusters differ by %s: schedules and the times in reports depend on them", value)
	}
	return fine("clock", value, "the clock of the cluster %s shows the same time", p.Name)
}

// checkAgents lists the guests that are on and have no guest agent. Only the virtual power button can ask them to shut
// down, and some guests ignore it.
func checkAgents(f model.Failover, there outlook) model.Check {
	var without []string
	for i, m := range there.Machines {
		if m.On && !m.Agent {
			without = append(without, f.Machines[i].Name)
		}
	}
	if len(without) == 0 {
		return fine("agent", "", "all guests that are on have an agent, which shuts them down")
	}
	return warns("agent", strings.Join(without, " "), "no guest agent answers in %s: only the power button can ask such a guest to shut down, and some guests ignore it", strings.Join(without, ", "))
}

func checkDiscs(p model.Peer, f model.Failover, there outlook) model.Check {
	var with []string
	for i, m := range there.Machines {
		if m.Disc {
			with = append(with, f.Machines[i].Name)
		}
	}
	if len(with) == 0 {
		return fine("disc", "", "no disc is in a drive of the machines")
	}
	return warns("disc", strings.Join(with, " "), "the discs in the drives of %s stay at %s", strings.Join(with, ", "), p.Name)
}

// checkRehearsal checks the age and the result of the last rehearsal.
func checkRehearsal(view *state.View, f model.Failover, now time.Time) model.Check {
	var last model.Failover
	for _, one := range view.Failovers() {
		if one.Testing() && one.Name == f.Name && !one.Reached(model.FailoverTested).IsZero() {
			last = one
		}
	}
	if last.ID == 0 {
		return warns("rehearsal", "", "a failover of %s was never rehearsed here; to rehearse it, run: drystone dr test %s", f.Name, f.Name)
	}
	age := now.Sub(last.Reached(model.FailoverTested)).Round(time.Minute)
	for _, m := range last.Machines {
		if m.Started.IsZero() {
			return warns("rehearsal", age.String(), "the machine %s did not start in the last rehearsal: %s", m.Name, m.Problem)
		}
	}
	if age > rehearsedWithin {
		return warns("rehearsal", age.String(), "the last rehearsal was %d days ago", int(age.Hours()/24))
	}
	return fine("rehearsal", age.String(), "all machines started in the last rehearsal")
}
