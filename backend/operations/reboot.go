package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/atomicfile"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/cluster/meta/state"
	"drystone.example/drystone/backend/cluster/safety"
	"drystone.example/drystone/backend/model"
)

// A node is rebooted by its own daemon. Its machines are first moved away, as in a drain. Machines that cannot move
// shut down with the node. After the reboot, the new daemon ends the drain. It knows from a file that it has to do
// so. The file is written before the drain is requested.

const rebootKind = "node.reboot" // name of the task's kind, and of the call

// The times of a reboot.
const (
	emptyMost   = 30 * time.Minute // limit for the machines to leave the node
	stuckMost   = 15 * time.Second // how long to wait when no remaining machine can move
	rebootBegin = 10 * time.Minute // limit from the reboot command until this daemon is asked to end
)

type rebootCall struct {
	Actor model.Actor `json:"actor"`
}

// A rebootJob is a requested reboot of this node.
type rebootJob struct {
	by   model.Actor
	task chan local.Task
}

// A rebootNote informs the next daemon about a reboot.
type rebootNote struct {
	Version int       `json:"version"`
	Since   time.Time `json:"since,omitzero"` // when the drain began; zero: the drain may not be in the record
}

// RebootNode asks a node to reboot, and returns the node's task.
func (s *Service) RebootNode(ctx context.Context, by model.Actor, id model.NodeID) (schema.Task, error) {
	if err := s.mayReboot(ctx, id); err != nil {
		return schema.Task{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var t local.Task
	err := s.Wire.Call(ctx, id, rebootKind, rebootCall{by}, &t)
	return taskOf(t), err
}

// mayReboot returns why a node must not be rebooted now, or nil. It asks every node, because the failure of a node is
// noticed only after some seconds.
func (s *Service) mayReboot(ctx context.Context, id model.NodeID) error {
	if silent := s.Agent.Silent(ctx); len(silent) > 0 {
		return model.Errorf(model.Unavailable, "%s does not answer; no node can be rebooted until it is clear whether this is a failure", strings.Join(silent, ", "))
	}
	return safety.MayReboot(s.Safety(ctx), id, len(s.Record.Local().Nodes()))
}

func (s *Service) handleReboot(ctx context.Context, _ model.NodeID, c rebootCall) (local.Task, error) {
	if len(s.Reboot) == 0 {
		return local.Task{}, model.Errorf(model.Unavailable,
			"node %s cannot be rebooted remotely: its daemon was started without a command for that (drystoned run --reboot)", s.Node.Name)
	}
	job := rebootJob{c.Actor, make(chan local.Task, 1)}
	select {
	case s.reboots <- job:
	default:
		return local.Task{}, model.Errorf(model.Conflict, "node %s is being rebooted already", s.Node.Name)
	}
	select {
	case t := <-job.task:
		return t, nil
	case <-ctx.Done():
		return local.Task{}, fmt.Errorf("begin to reboot: %w", ctx.Err())
	}
}

// rebooting first completes the reboot that led to this start of the daemon, if there was one. It then carries out
// requested reboots, one at a time, until ctx ends.
func (s *Service) rebooting(ctx context.Context) {
	s.rebooted(ctx)
	for {
		select {
		case <-ctx.Done():
			return
		case job := <-s.reboots:
			asked, work := s.Agent.Tasks.Begin(ctx, job.by.Person(), rebootKind, s.Node.Name)
			job.task <- work.Task()
			err := s.rebootNow(ctx, asked, job.by, work)
			if err != nil {
				s.rebooted(ctx)
			}
			work.End(err)
		}
	}
}

// rebootNow reboots the node. It returns nil when this daemon is asked to end for the reboot. ctx lasts as long as
// the daemon. asked ends with ctx, or when a user cancels the task.
func (s *Service) rebootNow(ctx, asked context.Context, by model.Actor, work *local.Work) error {
	if err := s.noteReboot(asked, by, false); err != nil {
		return err
	}
	if err := s.drainBeforeReboot(asked, by); err != nil {
		return err
	}
	if err := s.mayReboot(asked, s.Node.ID); err != nil { // checked again, because the drain may have taken long
		return err
	}
	s.Agent.EndsWithRestart(work)
	out, err := exec.CommandContext(asked, s.Reboot[0], s.Reboot[1:]...).CombinedOutput() //nolint:gosec // no user input
	if err != nil && ctx.Err() == nil {
		s.Log.Error("node was not rebooted", "err", err, "said", string(out))
		return model.Errorf(model.Unavailable, "%s failed on node %s: %.200s", strings.Join(s.Reboot, " "), s.Node.Name, out)
	}
	select {
	case <-asked.Done(): // also when this daemon is asked to end
		if ctx.Err() != nil {
			return nil //nolint:nilerr // it ends for the reboot
		}
		return asked.Err()
	case <-time.After(rebootBegin):
		return model.Errorf(model.Unavailable, "node %s was asked to reboot, but has not done so within %v", s.Node.Name, rebootBegin)
	}
}

// drainBeforeReboot drains the node, unless it is drained already. It waits until all machines that can move have
// left.
func (s *Service) drainBeforeReboot(ctx context.Context, by model.Actor) error {
	view, err := s.Record.View(ctx)
	if err != nil {
		return err
	}
	self, err := view.Node(s.Node.ID)
	if err != nil {
		return err
	}
	if !self.InMaintenance() {
		note := rebootNote{Version: 1}
		if err := atomicfile.WriteJSON(s.Dir.Reboot(), note); err != nil {
			return err
		}
		self, err := command.Apply(ctx, s.Record, by, command.NodeDrain{Node: s.Node.ID})
		if err != nil {
			return err
		}
		note.Since = self.Maintenance
		if err := atomicfile.WriteJSON(s.Dir.Reboot(), note); err != nil {
			return err
		}
	}
	var stuck time.Time // since when no machine is left that can move
	for began := time.Now(); time.Since(began) < emptyMost; {
		left, moves := s.staying(ctx)
		if moves || stuck.IsZero() {
			stuck = time.Now()
		}
		if left == 0 || time.Since(stuck) > stuckMost {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for the machines of node %s: %w", s.Node.Name, ctx.Err())
		case <-time.After(time.Second):
		}
	}
	return nil
}

// staying returns how many machines run on this node. moves is true if, according to the leader, one of them can move
// or will be tried again.
func (s *Service) staying(ctx context.Context) (left int, moves bool) {
	leading := s.Leading(ctx)
	for _, vm := range s.Record.Local().VMs() {
		if vm.Node != s.Node.ID || !vm.Runs() {
			continue
		}
		left++
		moves = moves || leading.Stuck[vm.ID] == "" || slices.Contains(leading.Waiting, vm.ID)
	}
	return left, moves
}

// noteReboot records that this node begins to reboot, or that the reboot has ended. Only one node reboots at a time.
func (s *Service) noteReboot(ctx context.Context, by model.Actor, done bool) error {
	view, err := s.Record.View(ctx)
	if err != nil || command.Supported(command.KindNodeReboot, view.Level()) != nil {
		return err // below that level, the record does not know of reboots
	}
	if self, err := view.Node(s.Node.ID); err != nil || done && self.Rebooting.IsZero() {
		return err
	}
	_, err = s.Record.Apply(ctx, by, command.NodeReboot{Node: s.Node.ID, Done: done})
	return err
}

// rebooted records the end of this node's reboot. It also ends the drain that the reboot began, unless a user has changed
// the drain meanwhile. It tries again until the cluster has a majority, or ctx ends.
func (s *Service) rebooted(ctx context.Context) {
	var note rebootNote
	text, err := os.ReadFile(s.Dir.Reboot())
	drained := !errors.Is(err, os.ErrNotExist)
	if err == nil {
		err = json.Unmarshal(text, &note)
	}
	if err != nil && drained {
		s.Log.Warn("note about a reboot cannot be read", "err", err)
	}
	for {
		if err := s.endReboot(ctx, drained, note); err == nil {
			break
		} else if ctx.Err() == nil {
			s.Log.Debug("end of a reboot is not recorded yet", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
	if !drained {
		return
	}
	if err := os.Remove(s.Dir.Reboot()); err != nil {
		s.Log.Warn("note about a reboot was not removed", "err", err)
	}
}

func (s *Service) endReboot(ctx context.Context, drained bool, note rebootNote) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := s.noteReboot(ctx, model.System, true); err != nil || !drained {
		return err
	}
	view, err := s.Record.View(ctx)
	if err != nil {
		return err
	}
	if !isOwnReboot(view, s.Node.ID, note) {
		return nil
	}
	_, err = s.Record.Apply(ctx, model.System, command.NodeDrain{Node: s.Node.ID, Cancel: true})
	return err
}

// isOwnReboot reports whether a node's own reboot began its drain.
func isOwnReboot(view *state.View, id model.NodeID, note rebootNote) bool {
	self, err := view.Node(id)
	return err == nil && self.InMaintenance() && (note.Since.IsZero() || note.Since.Equal(self.Maintenance))
}
