package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/replicated"
)

func (a *app) members() *cobra.Command {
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
	cmd.AddCommand(a.membersStatus(), a.membersAdd(), a.membersRemove(), a.membersTransfer(), a.membersRecover())
	return cmd
}

func (a *app) membersAdd() *cobra.Command {
	return a.changeMembers((*replicated.Client).Add, &cobra.Command{
		Use:   "add HOST:PORT --peers LIST",
		Short: "Admit a member at a new address",
		Long: `Admit a member at a new address. Start its broker on an empty directory, before or after this command.
It copies the log and votes once it has caught up. To replace a dead member, remove that one first.

An empty broker at the address of a current member needs no command: it joins by itself.`,
		Args: cobra.ExactArgs(1),
	})
}

func (a *app) membersRemove() *cobra.Command {
	return a.changeMembers((*replicated.Client).Remove, &cobra.Command{
		Use:   "remove HOST:PORT --peers LIST",
		Short: "Remove a member",
		Long: `Remove a member, running or dead. Its directory stays as it is.

This needs a leader. If most members are lost for good, see "storectl help members recover".`,
		Args: cobra.ExactArgs(1),
	})
}

func (a *app) membersTransfer() *cobra.Command {
	return a.changeMembers((*replicated.Client).Transfer, &cobra.Command{
		Use:   "transfer [HOST:PORT] --peers LIST",
		Short: "Make another member the leader",
		Long: `Make the member at HOST:PORT the leader. Without an address, the leader chooses its successor.
Clients pause until they have read the new route from a name server.`,
		Args: cobra.MaximumNArgs(1),
	})
}

// changeMembers completes a command that makes one change and then prints the members.
func (a *app) changeMembers(change func(*replicated.Client, context.Context, []string, string) error, cmd *cobra.Command) *cobra.Command {
	var peers peerList
	var protection replicated.Protection
	var timeout time.Duration
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		addr := ""
		if len(args) > 0 {
			addr = args[0]
			if err := checkMemberAddr(addr); err != nil {
				return err
			}
		}
		client, err := replicated.NewClient(protection)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		before, err := surveyMembers(ctx, client, peers)
		if err != nil {
			return err
		}
		via := before.addrs() // the change may remove the only member that --peers names
		if err := change(client, ctx, via, addr); errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("no leader confirmed the change within %v; see \"storectl members status\"\n%w", timeout, err)
		} else if err != nil {
			return err
		}
		after, err := surveyMembers(cmd.Context(), client, via)
		if err != nil {
			return fmt.Errorf("the change is made, but %w", err)
		}
		return a.printMembers(after.rows())
	}
	peers.require(cmd)
	protectionFlags(cmd, &protection)
	cmd.Flags().DurationVar(&timeout, "timeout", 30*time.Second, "time limit for finding the leader and making the change")
	return cmd
}

// peerList is the value of --peers.
type peerList []string

// require adds --peers to a command that talks to running members.
func (p *peerList) require(cmd *cobra.Command) {
	cmd.Flags().Var(p, "peers", "one or more running members, HOST:PORT,…")
	_ = cmd.MarkFlagRequired("peers")
}

// String implements pflag.Value.
func (p *peerList) String() string { return strings.Join(*p, ",") }

// Type implements pflag.Value.
func (p *peerList) Type() string { return "list" }

// Set implements pflag.Value. It also splits at semicolons and spaces, and skips empty entries. An empty list is an
// error, so that an unset shell variable does not start a broker without replication.
func (p *peerList) Set(list string) error {
	addrs := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
	if len(addrs) == 0 {
		return errors.New("the list is empty: want HOST:PORT,…")
	}
	for _, addr := range addrs {
		if err := checkMemberAddr(addr); err != nil {
			return err
		}
		*p = append(*p, addr)
	}
	return nil
}

func checkMemberAddr(addr string) error {
	const maxPort = 65535 - replicated.PortOffset
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return fmt.Errorf("%q is not an address: want HOST:PORT, such as 10.0.0.1:10911", addr)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > maxPort {
		return fmt.Errorf("%q: the port must be a number from 1 to %d", addr, maxPort)
	}
	return nil
}
