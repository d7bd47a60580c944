package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
	"drystone.example/drystone/backend/model"
)

func newDR(a *app) *cobra.Command {
	return group("dr", "Move machines to another cluster and back",
		newDRGroup(a), newDRCheck(a), newDRPlanned(a, "planned"), newDRPlanned(a, "failback"), newDRUnplanned(a), newDRTest(a), newDRPoints(a), newDRPoint(a), newDRResolve(a), newDRList(a), newDRShow(a), newDRReport(a),
		newDRTurn(a, schema.FailoverCommit, "Commit a failover, and copy the machines to the other cluster from now on", ""),
		newDRTurn(a, schema.FailoverApprove, "Approve an unplanned failover that another user has requested", ""),
		newDRTurn(a, schema.FailoverUndo, "Undo a failover: the other cluster gets its machines back as they were when they left",
			`Undo a failover: the other cluster gets its machines back as they were when they left.

The other cluster starts them with its own disks. Data that they have written here since then is
kept in separate machines that are off, named MACHINE-undone-ID.`),
		newDRTurn(a, schema.FailoverPause, "Pause a failover before its next stage", ""),
		newDRTurn(a, schema.FailoverResume, "Let the next stage of a failover start", ""),
		newDRStep(a, schema.FailoverSkip, "Continue without waiting for a machine that does not start or become ready"),
		newDRStep(a, schema.FailoverRetry, "Start a machine again that does not start or become ready"),
		newDRTurn(a, schema.FailoverCancel, "Cancel a failover before the machines have left the other cluster", ""))
}

func newDRCheck(a *app) *cobra.Command {
	kind := model.FailoverPlanned
	var unplanned bool
	c := &cobra.Command{
		Use: "check GROUP", Short: "Check whether a group, or a machine without a group, can move to this cluster", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				if unplanned {
					kind = model.FailoverUnplanned
				}
				checks, err := c.CheckFailover(cmd.Context(), args[0], kind)
				if err != nil {
					return err
				}
				return list(a, checks, "There is nothing to check.", "CHECK VERDICT VALUE MEANING", func(c schema.Check) []string {
					return []string{c.Code, string(c.Verdict), dash(c.Value), c.Text}
				})
			})
		},
	}
	c.Flags().BoolVar(&unplanned, "unplanned", false, "check for a failover without the other cluster, which is lost")
	return c
}

func newDRPlanned(a *app, use string) *cobra.Command {
	spec := schema.FailoverSpec{Kind: model.FailoverPlanned}
	var yes bool
	c := &cobra.Command{
		Use: use + " GROUP", Short: "Move a group, or a machine without a group, from the other cluster to this one without data loss",
		Long: `Move a group, or a machine without a group, from the other cluster to this one without data loss.

Both clusters must work. The latest changes are sent while the guests run. Then the guests shut
down there, the last changes are sent, and the guests start here. Until the machines have left the
other cluster, drystone dr cancel cancels the failover; after that, drystone dr undo gives them back.
drystone dr commit ends the trial: from then on the machines are copied to the other cluster.

The failover continues if the command is interrupted.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.confirm(yes, "shut down at the other cluster, and start here,", args[0]); err != nil {
				return err
			}
			return a.withClient(cmd, func(c *client.Client) error {
				spec.Ref = args[0]
				f, err := c.BeginFailover(cmd.Context(), spec)
				if err != nil {
					return err
				}
				return a.watchFailover(cmd.Context(), c, f)
			})
		},
	}
	if use == "failback" {
		c.Short = "The same as planned: move a group back to this cluster"
	}
	a.noWaitFlag(c)
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	c.Flags().BoolVar(&spec.Commit, "commit", false, "commit the failover automatically, once all guests run")
	c.Flags().StringVar(&spec.Key, "key", "", "any text that identifies this request; a repeated command with the same key follows the same failover")
	return c
}

func newDRUnplanned(a *app) *cobra.Command {
	spec := schema.FailoverSpec{Kind: model.FailoverUnplanned}
	var points []string
	c := &cobra.Command{
		Use: "unplanned GROUP", Short: "Start a group, or a machine without a group, from its replicas, because the other cluster is lost",
		Long: `Start a group, or a machine without a group, from its replicas, because the other cluster is lost.

If the other cluster answers, nothing is done: use drystone dr planned, which loses no data. Otherwise
the other cluster may still run the machines, or start them again when it is back. Then both clusters
run them until they are connected again, and the other cluster pauses its machines. --accept confirms
that this is acceptable, with a reason. Without it the command only shows the missing data.

When the other cluster is back, drystone dr commit keeps the data of this cluster, and drystone dr undo
that of the other one. The data of the side that was not chosen is kept in separate machines that are
off.

The machines continue from their newest snapshots, or from those of --point. In that case the newest
data is kept in separate machines that are off.
` + pointHelp,
		Example: `  drystone dr unplanned shop --accept shop:fire`, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if spec.PointSpec, err = parsePoints(points); err != nil {
				return err
			}
			return a.withClient(cmd, func(c *client.Client) error {
				spec.Ref = args[0]
				f, err := c.BeginFailover(cmd.Context(), spec)
				if err != nil {
					return err
				}
				return a.watchFailover(cmd.Context(), c, f)
			})
		},
	}
	a.noWaitFlag(c)
	c.Flags().StringVar(&spec.Accept, "accept", "", `"GROUP: reason"`)
	c.Flags().StringArrayVar(&points, "point", nil, "continue from an older snapshot (may be repeated)")
	c.Flags().BoolVar(&spec.Off, "off", false, "do not start the machines")
	c.Flags().BoolVar(&spec.Disconnected, "disconnected", false, "leave their network cards disconnected")
	c.Flags().BoolVar(&spec.Commit, "commit", false, "commit the failover automatically, once all guests run")
	c.Flags().StringVar(&spec.Key, "key", "", "any text that identifies this request; a repeated command with the same key follows the same failover")
	return c
}

func newDRTest(a *app) *cobra.Command {
	var end bool
	var key string
	var points []string
	c := &cobra.Command{
		Use: "test GROUP", Short: "Test a failover with isolated clones of the replicas here",
		Long: `Test a failover with isolated clones of the replicas here.

Their network cards are disconnected. Nothing moves, and snapshots arrive as before. The command reports
for each machine whether it started, and fails if one did not. The clones run until drystone dr test
GROUP --end removes them, or a failover begins.

They start from the newest snapshots, or from those of --point.
` + pointHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := parsePoints(points)
			if err != nil {
				return err
			}
			return a.withClient(cmd, func(c *client.Client) error {
				if end {
					f, err := c.ApplyFailoverAction(cmd.Context(), args[0], schema.FailoverEnd)
					if err != nil {
						return err
					}
					return a.watchFailover(cmd.Context(), c, f)
				}
				f, err := c.BeginFailover(cmd.Context(), schema.FailoverSpec{Ref: args[0], Kind: model.FailoverTest, Key: key, PointSpec: from})
				if err != nil {
					return err
				}
				return a.watchFailover(cmd.Context(), c, f)
			})
		},
	}
	a.noWaitFlag(c)
	c.Flags().BoolVar(&end, "end", false, "remove the machines of the test")
	c.Flags().StringArrayVar(&points, "point", nil, "start from an older snapshot (may be repeated)")
	c.Flags().StringVar(&key, "key", "", "any text that identifies this request; a repeated command with the same key follows the same test")
	return c
}

// failedTest returns the reason why a test counts as failed, or nil.
func failedTest(f schema.Failover) error {
	if f.State != model.FailoverTested {
		return nil
	}
	for _, m := range f.Machines {
		if m.Started == nil {
			return model.Errorf(model.Conflict, "machine %s did not start in the test: %s", m.Name, m.Problem)
		}
	}
	return nil
}

// watchFailover waits until a failover ends or needs a decision, and then shows it.
func (a *app) watchFailover(ctx context.Context, c *client.Client, f schema.Failover) error {
	told := ""
	rests := []model.FailoverState{model.FailoverTrial, model.FailoverProtecting, model.FailoverTested}
	for !a.noWait && !f.Ended && !f.Paused && !slices.Contains(rests, f.State) {
		if now := progressOf(f); now != told {
			a.printProgress("%s", now)
			told = now
		}
		select {
		case <-ctx.Done():
			return ctx.Err() //nolint:wrapcheck // it is the caller's own
		case <-time.After(time.Second):
		}
		now, err := c.Failover(ctx, f.ID.String())
		if err == nil {
			f = now
		} else if model.CodeOf(err) != model.Unavailable { // another node begins to lead
			return err
		}
	}
	return shown(show(a, f, printFailover), failedTest(f))
}

// progressOf describes the present step of a failover in one line.
func progressOf(f schema.Failover) string {
	text := []string{f.Text}
	if n := len(f.Other); n > 0 && f.State == model.FailoverWaiting {
		text[0] = "at " + f.From + ": " + f.Other[n-1].Text
	}
	for _, m := range f.Machines {
		if m.Problem != "" {
			text = append(text, fmt.Sprintf("machine %s: %s", m.Name, m.Problem))
		}
	}
	if f.Problem != "" {
		text = append(text, f.Problem)
	}
	return strings.Join(text, "; ")
}

func newDRList(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the failovers, the newest first", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				failovers, err := c.Failovers(cmd.Context())
				if err != nil {
					return err
				}
				return list(a, failovers, "There were no failovers.", "ID NAME FROM TO STATE BEGAN", func(f schema.Failover) []string {
					return []string{f.ID.String(), f.Name, f.From, f.To, string(f.State), ago(f.Steps[0].Began)}
				})
			})
		},
	}
}

func newDRShow(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "show FAILOVER", Short: "Show a failover by its identifier, or the newest failover of a group or a machine", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				f, err := c.Failover(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return show(a, f, printFailover)
			})
		},
	}
}

func newDRReport(a *app) *cobra.Command {
	var screens string
	c := &cobra.Command{
		Use: "report FAILOVER", Short: "Show the steps of a failover, their durations and the missing data", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				r, err := c.FailoverReport(cmd.Context(), args[0])
				if err == nil && screens != "" {
					err = saveScreens(cmd.Context(), c, r, screens)
				}
				if err != nil {
					return err
				}
				return show(a, r, printReport)
			})
		},
	}
	c.Flags().StringVar(&screens, "screens", "", "folder for the screenshots of the machines' consoles, one PNG file for each machine")
	return c
}

// saveScreens saves the screenshots of a failover in a folder.
func saveScreens(ctx context.Context, c *client.Client, r schema.FailoverReport, folder string) error {
	if err := os.MkdirAll(folder, 0o755); err != nil { //nolint:gosec // for other users, too, like other files that they name
		return fmt.Errorf("make folder: %w", err)
	}
	for _, m := range r.Machines {
		if m.Screen == nil {
			continue
		}
		png, err := c.FailoverScreen(ctx, r.Failover.ID.String(), m.VM.String())
		if err != nil {
			return err
		}
		name := m.Name
		if model.ValidateName("machine", name) != nil {
			name = m.VM.String()
		}
		if err := os.WriteFile(filepath.Join(folder, name+".png"), png, 0o600); err != nil {
			return fmt.Errorf("save screenshot: %w", err)
		}
	}
	return nil
}

func printReport(w io.Writer, r schema.FailoverReport) {
	f, ended, down := r.Failover, "it is under way", ""
	if r.Ended != nil {
		ended = r.Ended.Local().Format(time.DateTime)
	}
	if r.Down != nil {
		down = fmt.Sprintf("%.0f s", *r.Down)
	}
	fields(w, "Failover", f.ID.String(), "Of", f.Name, "Kind", string(f.Kind), "From", f.From, "To", f.To, "Asked for by", legible(f.By),
		"Began", r.Began.Local().Format(time.DateTime), "Ended", ended, "State", f.Text, "Guests were down", down, "Accepted", legible(r.Accepted))
	say(w, "\nMACHINE\tMOVED-WITH\tMISSING\tKEPT-AS\n")
	for _, m := range r.Machines {
		taken, missing, kept := "-", "nothing", "-"
		if m.Taken != nil {
			taken = m.Taken.Local().Format(time.DateTime)
		}
		if m.Lost > 0 {
			missing = fmt.Sprintf("up to %.0f s", m.Lost)
		}
		var names []string
		if m.Kept != "" {
			names = append(names, m.Kept+" at "+m.At)
		}
		for _, name := range m.Aside {
			names = append(names, name+" at "+f.To)
		}
		if len(names) > 0 {
			kept = strings.Join(names, ", ")
		}
		say(w, "%s\t%s\t%s\t%s\n", m.Name, taken, missing, kept)
	}
	printSteps(w, "THIS-CLUSTER", f.Steps)
	printSteps(w, "OTHER-CLUSTER", f.Other)
	if len(r.Checks) > 0 {
		say(w, "\nCHECK\tVERDICT\tVALUE\tMEANING\n")
	}
	for _, c := range r.Checks {
		say(w, "%s\t%s\t%s\t%s\n", c.Code, c.Verdict, dash(c.Value), c.Text)
	}
}

func printSteps(w io.Writer, title string, steps []schema.FailoverStep) {
	if len(steps) > 0 {
		say(w, "\nBEGAN\tTOOK\t%s\n", title)
	}
	for _, s := range steps {
		took := "-"
		if s.Seconds != nil {
			took = fmt.Sprintf("%.0f s", *s.Seconds)
		}
		say(w, "%s\t%s\t%s\n", s.Began.Local().Format(time.DateTime), took, s.Text)
	}
}

func printFailover(w io.Writer, f schema.Failover) {
	actions := make([]string, len(f.Actions))
	for i, one := range f.Actions {
		switch one { //nolint:exhaustive // the others are commands of their own
		case schema.FailoverEnd:
			actions[i] = fmt.Sprintf("drystone dr test %s --end", f.Name)
		case schema.FailoverPoint:
			actions[i] = fmt.Sprintf("drystone dr point %s TIME", f.Name)
		case schema.FailoverSkip, schema.FailoverRetry:
			actions[i] = fmt.Sprintf("drystone dr %s %s MACHINE", one, f.Name)
		case schema.FailoverResolve:
			actions[i] = fmt.Sprintf("drystone dr resolve %s --keep here|there", f.Name)
		default:
			actions[i] = fmt.Sprintf("drystone dr %s %s", one, f.Name)
		}
	}
	fields(w, "Failover", f.ID.String(), "Of", f.Name, "From", f.From, "To", f.To, "State", f.Text, "Problem", f.Problem,
		"Possible", strings.Join(actions, ", "))
	if f.Kind == model.FailoverTest {
		printTested(w, f)
	} else {
		printMoved(w, f)
	}
	printSteps(w, "STEP", f.Steps)
}

func printMoved(w io.Writer, f schema.Failover) {
	say(w, "\nSTAGE\tMACHINE\tMOVED-WITH\tKEPT-AS\tPROBLEM\n")
	for _, m := range f.Machines {
		taken := "-"
		if m.Taken != nil {
			taken = m.Taken.Local().Format(time.DateTime)
		}
		say(w, "%d\t%s\t%s\t%s\t%s\n", m.Stage, m.Name, taken, dash(strings.Join(keptOf(m.Kept, m.Aside), ", ")), dash(m.Problem))
	}
}

// keptOf names the machines with the data that another machine lacks.
func keptOf(kept string, aside []string) []string {
	if kept == "" {
		return aside
	}
	return append([]string{kept}, aside...)
}

func printTested(w io.Writer, f schema.Failover) {
	say(w, "\nSTAGE\tMACHINE\tSTARTED\tPROBLEM\n")
	for _, m := range f.Machines {
		say(w, "%d\t%s\t%s\t%s\n", m.Stage, m.Name, yesNo(m.Started != nil), dash(m.Problem))
	}
}

func newDRTurn(a *app, do schema.FailoverAction, short, long string) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: string(do) + " FAILOVER", Short: short, Long: long, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				f, err := c.Failover(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if do == schema.FailoverUndo {
					if err := a.confirm(yes, "shut down here, and start at the other cluster as it was there,", f.Name); err != nil {
						return err
					}
				}
				if f, err = c.ApplyFailoverAction(cmd.Context(), f.ID.String(), do); err != nil {
					return err
				}
				return a.watchFailover(cmd.Context(), c, f)
			})
		},
	}
	a.noWaitFlag(c)
	if do == schema.FailoverUndo {
		c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	}
	return c
}
