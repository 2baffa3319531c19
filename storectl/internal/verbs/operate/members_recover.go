package operate

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func membersRecoverVerb(a *cli.App) *cobra.Command {
	var o consensus.RecoverOptions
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
			if err := stores.CheckNoWriter(a, args[0], &o.Store); err != nil {
				return err
			}
			bar := cli.WatchRecovery(a, &o.Store)
			r, err := consensus.Recover(cmd.Context(), args[0], &o)
			bar.Clear()
			if err != nil {
				return err
			}
			return printRecovered(a, &r)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&newGroup, "new-group", false, "make DIR the first member of a new raft group")
	f.BoolVar(&o.Plain, "plain", false, "make DIR the store of a broker without replication")
	f.Var((*flags.Peers)(&o.Peers), "peers", "the members of the new group, HOST:PORT,… (default: as before)")
	f.StringVar(&o.Self, "self", "", "this member's address in the new group (default: as before)")
	flags.AddLogDirs(cmd, &o.Store.LogDirs)
	return cmd
}

func printRecovered(a *cli.App, r *consensus.Recovered) error {
	if a.JSON {
		return a.Line(r)
	}
	var missing any = r.MissingBytes
	if r.MissingBytes == 0 && !r.Complete {
		missing = "cannot tell"
	}
	a.Table(cli.Right("LOG END", 14), cli.Left("LAST STORED", 24), cli.Right("BYTES ADDED", 12), cli.Right("KNOWN MISSING", 14)).
		Add(r, r.LogEnd, cli.Clock(r.LastStoreTime), r.AddedBytes, missing)
	for _, warning := range r.Warnings {
		fmt.Fprintln(a.Out, cli.Printable(warning))
	}
	return nil
}
