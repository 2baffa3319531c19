package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/survey"
)

func membersVerb(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "members",
		Short: "Show and change the members of a replicated broker",
		Long: `Show and change the members of a replicated broker, which "storectl broker --peers" starts.

Write each address as in the brokers' --peers. These commands connect to that port plus 3.
If the brokers run with --ha-secret-file or --ha-tls-dir, these commands need that flag too.`,
		Args: cobra.ArbitraryArgs,
		RunE: func(*cobra.Command, []string) error {
			return errors.New(`want status, add, remove, transfer or recover; see "storectl help members"`)
		},
	}
	cmd.AddCommand(membersStatusVerb(a), membersRecoverVerb(a))
	cmd.AddCommand(changeMembers(a, (*consensus.Client).Add, &cobra.Command{
		Use:   "add HOST:PORT --peers LIST",
		Short: "Admit a member at a new address",
		Long: `Admit a member at a new address. Start its broker on an empty directory, before or after this command.
It copies the log and votes once it has caught up. To replace a dead member, remove that one first.

An empty broker at the address of a current member needs no command: it joins by itself.`,
		Args: cobra.ExactArgs(1),
	}))
	cmd.AddCommand(changeMembers(a, (*consensus.Client).Remove, &cobra.Command{
		Use:   "remove HOST:PORT --peers LIST",
		Short: "Remove a member",
		Long: `Remove a member, running or dead. Its directory stays as it is.

This needs a leader. If most members are lost for good, see "storectl help members recover".`,
		Args: cobra.ExactArgs(1),
	}))
	cmd.AddCommand(changeMembers(a, (*consensus.Client).Transfer, &cobra.Command{
		Use:   "transfer [HOST:PORT] --peers LIST",
		Short: "Make another member the leader",
		Long: `Make the member at HOST:PORT the leader. Without an address, the leader chooses its successor.
Clients pause until they have read the new route from a name server.`,
		Args: cobra.MaximumNArgs(1),
	}))
	return cmd
}

// changeMembers completes a command that makes one change and then prints the members.
func changeMembers(a *cli.App, change func(*consensus.Client, context.Context, []string, string) error, cmd *cobra.Command) *cobra.Command {
	var peers flags.Peers
	var protection network.Protection
	var timeout time.Duration
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		addr := ""
		if len(args) > 0 {
			addr = args[0]
			if err := flags.CheckMemberAddr(addr); err != nil {
				return err
			}
		}
		client, err := consensus.NewClient(protection)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		before, err := survey.Ask(ctx, client, peers)
		if err != nil {
			return err
		}
		via := before.Addrs() // the change may remove the only member that --peers names
		if err := change(client, ctx, via, addr); errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("no leader confirmed the change within %v; see \"storectl members status\"\n%w", timeout, err)
		} else if err != nil {
			return err
		}
		after, err := survey.Ask(cmd.Context(), client, via)
		if err != nil {
			return fmt.Errorf("the change is made, but %w", err)
		}
		printMembers(a, after.Rows())
		return nil
	}
	peers.Require(cmd)
	flags.AddProtection(cmd, &protection)
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "time limit for finding the leader and making the change")
	return cmd
}
