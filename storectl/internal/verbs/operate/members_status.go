package operate

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/survey"
)

func membersStatusVerb(a *cli.App) *cobra.Command {
	var peers flags.Peers
	var protection network.Protection
	cmd := &cobra.Command{
		Use:   "status --peers LIST",
		Short: "Show each member's role, vote and lag",
		Long: `Show each member's role, vote and lag. LAG is the bytes of the leader's log that a member lacks.

The exit status is 0 if a leader serves clients and all members answer, vote, keep up and have
a working disk with space and the same access rules. The group needs as many voters as the
brokers' own --peers list. The status is 2 if no member answers, and 1 otherwise.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := consensus.NewClient(protection)
			if err != nil {
				return err
			}
			s, err := survey.Ask(cmd.Context(), client, peers)
			if err != nil {
				return err
			}
			rows := append(s.Rows(), s.Outsiders()...)
			if slices.ContainsFunc(rows, func(r survey.Row) bool { return r.Problem != "" }) {
				a.Raise(cli.StatusFindings)
			}
			if !s.Newest().Serving {
				a.Missing(errors.New("no leader serves clients; more than half of the voting members must run and reach each other"))
			}
			remarkOnProtection(a, rows, protection)
			for _, r := range rows {
				if r.Differs != "" {
					a.Remark("member " + r.Addr + ": " + r.Differs)
				}
			}
			printMembers(a, rows)
			return nil
		},
	}
	peers.Require(cmd)
	flags.AddProtection(cmd, &protection)
	return cmd
}

func printMembers(a *cli.App, rows []survey.Row) {
	width := len("MEMBER")
	for _, r := range rows {
		width = max(width, len(r.Addr))
	}
	t := a.Table(cli.Left("MEMBER", width), cli.Left("ROLE", 11), cli.Left("VOTES", 5), cli.Right("TERM", 5), cli.Right("LOG END", 14),
		cli.Right("LAG", 12), cli.Left("PROBLEM", 0))
	for _, r := range rows {
		votes := "no"
		if r.Voter {
			votes = "yes"
		}
		cells := []any{r.Addr, r.Role, votes, r.Term, r.LogEnd, r.Lag, r.Problem}
		if r.Role == survey.Unreachable {
			cells = []any{r.Addr, r.Role, votes, "-", "-", "-", strings.TrimPrefix(r.Problem, "member "+r.Addr+": ")}
		}
		t.Add(r, cells...)
	}
}

// remarkOnProtection names the members whose protection is not on, if the command or any member has credentials.
func remarkOnProtection(a *cli.App, rows []survey.Row, own network.Protection) {
	var open []string
	for _, r := range rows {
		if r.Protection == consensus.ProtectionOff || r.Protection == consensus.ProtectionSwitching {
			open = append(open, fmt.Sprintf("%s is %s", r.Addr, r.Protection))
		}
	}
	switching := slices.ContainsFunc(rows, func(r survey.Row) bool { return r.Protection == consensus.ProtectionSwitching })
	anyCredentials := switching || own != network.Protection{}
	if len(open) > 0 && anyCredentials {
		a.Remark("the group is not protected until all members run with the same credentials: the protection of " + strings.Join(open, ", "))
	}
}
