package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/replicated"
)

func (a *app) membersRecover() *cobra.Command {
	var o replicated.RecoverOptions
	var newGroup bool
	cmd := &cobra.Command{
		Use:   "recover DIR --new-group | --plain",
		Short: "Continue from one stopped member after most members are lost",
		Long: `Continue from one stopped member after most members are lost for good. This cannot be undone.

  --new-group  DIR becomes the only voter of a new raft group. Start it as before; empty brokers join it.
  --plain      DIR becomes an ordinary store. Start its broker without --peers.

Messages that only the lost members had are gone, even if they were acknowledged. The command prints where
the log ends and what may be missing. Of several survivors, choose the one with the highest LOG END in
"storectl members status". Never start the other members on their old directories again.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case newGroup == o.Plain:
				return errors.New("want either --new-group or --plain")
			case o.Plain && (o.Self != "" || len(o.Peers) > 0):
				return errors.New("--peers and --self go with --new-group")
			}
			if err := a.noOtherWriter(args[0], &o.Store); err != nil {
				return err
			}
			bar := a.watch(&o.Store)
			r, err := replicated.Recover(cmd.Context(), args[0], &o)
			bar.clear()
			if err != nil {
				return err
			}
			return a.printRecovered(&r)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&newGroup, "new-group", false, "make DIR the first member of a new raft group")
	f.BoolVar(&o.Plain, "plain", false, "make DIR the store of a broker without replication")
	f.Var((*peerList)(&o.Peers), "peers", "the members of the new group, HOST:PORT,… (default: as before)")
	f.StringVar(&o.Self, "self", "", "this member's address in the new group (default: as before)")
	logDirsFlag(cmd, &o.Store.LogDirs)
	return cmd
}

func (a *app) printRecovered(r *replicated.Recovered) error {
	if a.json {
		return a.line(r)
	}
	var missing any = r.MissingBytes
	if r.MissingBytes == 0 && !r.Complete {
		missing = "cannot tell"
	}
	err := a.table(column{"LOG END", -14}, column{"LAST STORED", 24}, column{"BYTES ADDED", -12}, column{"KNOWN MISSING", -14}).
		row(r, r.LogEnd, clock(r.LastStoreTime), r.AddedBytes, missing)
	for _, warning := range r.Warnings {
		fmt.Fprintln(a.out, printable(warning))
	}
	return err
}
