package main

import (
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
)

func newPeer(a *app) *cobra.Command {
	return group("peer", "Other clusters that keep copies of machines",
		newPeerToken(a), newPeerAdd(a), newPeerList(a), newPeerShow(a), newPeerLimit(a), newPeerWitness(a), newPeerRemove(a))
}

func newPeerToken(a *app) *cobra.Command {
	var life time.Duration
	c := &cobra.Command{
		Use: "token", Short: "Create a token with which another cluster can be paired with this one", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.CreatePeerToken(cmd.Context(), schema.TokenSpec{TTL: int64(life / time.Second)})
				if err != nil {
					return err
				}
				return show(a, t, func(w io.Writer, t schema.NewToken) { say(w, "%s\n", t.Token) })
			})
		},
	}
	c.Flags().DurationVar(&life, "ttl", time.Hour, "how long the token is valid; it can be used once")
	return c
}

func newPeerAdd(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "add ADDRESS TOKEN", Short: "Pair this cluster with the cluster that created the token (drystone peer token)",
		Long: `Pair this cluster with the cluster that created the token (drystone peer token).

ADDRESS is the address of any node of the other cluster. From then on each cluster can send copies
of its machines to the other. The nodes reach each other at the port of the web page, 8443.`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				p, err := c.AddPeer(cmd.Context(), schema.PeerSpec{Address: args[0], Token: args[1]})
				if err != nil {
					return err
				}
				return show(a, p, func(w io.Writer, p schema.Peer) {
					say(w, "this cluster is paired with %s; a machine is copied there with: drystone vm protect VM --schedule hourly --to %s\n", p.Name, p.Name)
					if p.Problem != "" {
						say(w, "%s\n", p.Problem)
					}
				})
			})
		},
	}
}

func newPeerList(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the clusters that this one is paired with", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				peers, err := c.Peers(cmd.Context())
				if err != nil {
					return err
				}
				return list(a, peers, "This cluster is paired with no other one.", "NAME ANSWERS SENDS KEEPS LIMITS", func(p schema.Peer) []string {
					return []string{p.Name, answers(p), strconv.Itoa(len(p.Sends)), strconv.Itoa(len(p.Keeps)), dash(limitsOf(p))}
				})
			})
		},
	}
}

// answers describes whether a peer answers.
func answers(p schema.Peer) string { return answersAs(p.Seen, p.Problem) }

func answersAs(seen *time.Time, problem string) string {
	switch {
	case problem != "" && seen != nil:
		return "not since " + ago(*seen)
	case problem != "":
		return "no"
	case seen == nil:
		return "not asked yet"
	}
	return "yes"
}

func limitsOf(p schema.Peer) string {
	all := make([]string, len(p.Limits))
	for i, l := range p.Limits {
		all[i] = size(l.Rate) + "/s"
		if l.From != "" {
			all[i] += " from " + l.From + " to " + l.To
		}
	}
	return strings.Join(all, ", ")
}

func newPeerShow(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "show PEER", Short: "Show a paired cluster", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				p, err := c.Peer(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return show(a, p, func(out io.Writer, p schema.Peer) {
					fields(out, "Name", p.Name, "ID", p.ID.String(), "Answers", answers(p), "Problem", p.Problem, "Limits", limitsOf(p),
						"Copies sent of", strings.Join(p.Sends, ", "), "Copies kept of", strings.Join(p.Keeps, ", "))
					if w := p.Witness; w != nil {
						fields(out, "Witness", w.Address, "It answers", answersAs(w.Seen, w.Problem), "Its problem", w.Problem)
					}
					say(out, "\nNODE\tADDRESS\n")
					for _, n := range p.Nodes {
						say(out, "%s\t%s\n", n.ID, n.Address)
					}
				})
			})
		},
	}
}

func newPeerLimit(a *app) *cobra.Command {
	var from, to string
	c := &cobra.Command{
		Use: "limit PEER RATE", Short: "Limit the bandwidth to a peer; none removes all limits",
		Example: "  drystone peer limit north 20M --from 08:00 --to 18:00",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (from == "") != (to == "") {
				return usagef("give both --from and --to, or neither")
			}
			return a.withClient(cmd, func(c *client.Client) error {
				p, err := c.Peer(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				change := schema.PeerChange{Limits: []schema.Limit{}}
				if args[1] != "none" {
					rate, err := parseSize(args[1])
					if err != nil {
						return err
					}
					for _, l := range p.Limits { // the new limit replaces one for the same time
						if l.From != from || l.To != to {
							change.Limits = append(change.Limits, l)
						}
					}
					change.Limits = append(change.Limits, schema.Limit{Rate: rate, From: from, To: to})
				}
				if p, err = c.ChangePeer(cmd.Context(), p.ID.String(), change); err != nil {
					return err
				}
				return show(a, p, func(w io.Writer, p schema.Peer) {
					if len(p.Limits) == 0 {
						say(w, "what is sent to %s is not limited\n", p.Name)
						return
					}
					say(w, "to %s at most %s are sent\n", p.Name, limitsOf(p))
				})
			})
		},
	}
	c.Flags().StringVar(&from, "from", "", "beginning of the limit, as a time of day by the clock of the nodes, such as 08:00")
	c.Flags().StringVar(&to, "to", "", "end of the limit, as a time of day")
	return c
}

func newPeerRemove(a *app) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "remove PEER", Short: "End a pairing; the replicas here stay", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				p, err := c.Peer(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if err := a.confirm(yes, "end the pairing with", p.Name); err != nil {
					return err
				}
				if err := c.DeletePeer(cmd.Context(), p.ID.String()); err != nil {
					return err
				}
				return a.printMessage("this cluster is not paired with %s any more; it still is there: run drystone peer remove there as well", p.Name)
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return c
}
