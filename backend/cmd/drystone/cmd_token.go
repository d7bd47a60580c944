package main

import (
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/client"
)

func newToken(a *app) *cobra.Command {
	var spec schema.TokenSpec
	var life time.Duration
	create := &cobra.Command{
		Use: "create", Short: "Create a token that lets nodes join, as an owner", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			spec.TTL = int64(life / time.Second)
			return a.withClient(cmd, func(c *client.Client) error {
				t, err := c.CreateToken(cmd.Context(), spec)
				if err != nil {
					return err
				}
				// Only the token is printed, for scripts.
				return show(a, t, func(w io.Writer, t schema.NewToken) { say(w, "%s\n", t.Token) })
			})
		},
	}
	create.Flags().StringVar(&spec.Name, "name", "", "purpose of the token")
	create.Flags().DurationVar(&life, "ttl", time.Hour, "how long the token is valid")
	create.Flags().IntVar(&spec.Uses, "uses", 1, "how many nodes may join with it")
	all := &cobra.Command{
		Use: "list", Short: "List join tokens", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				tokens, err := c.Tokens(cmd.Context())
				if err != nil {
					return err
				}
				return list(a, tokens, "There are no join tokens.", "ID NAME USES-LEFT EXPIRES", func(t schema.Token) []string {
					return []string{t.ID, dash(t.Name), strconv.Itoa(t.Uses), t.Expires.Local().Format(time.DateTime)}
				})
			})
		},
	}
	remove := &cobra.Command{
		Use: "delete ID", Short: "Delete a join token", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withClient(cmd, func(c *client.Client) error {
				if err := c.DeleteToken(cmd.Context(), args[0]); err != nil {
					return err
				}
				return a.printMessage("token %s is deleted", args[0])
			})
		},
	}
	return group("token", "Tokens that let nodes join", create, all, remove)
}
