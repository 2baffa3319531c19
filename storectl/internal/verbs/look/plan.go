package look

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func planVerb(a *cli.App) *cobra.Command {
	var w stores.Writing
	cmd := &cobra.Command{
		Use:   "plan DIR",
		Short: "Show what recover would do, without changing anything",
		Long: `Show what opening a store for writing would do: where the check of the log begins and why, where the log
would be cut, and which files would change. Nothing is changed. The exit status is 1 if opening would be
refused, would cut the log, or finds messages missing.

Opening trusts a clean stop and the checkpoint, so it reads only the end of the log, or none of it. The line
"believed" names the part that is not read. Wrong queue units, duplicate queue offsets and holes in queues
show only during the recovery itself. "storectl check DIR" reads everything and finds all of these.

Plan takes no lock. Beside a running writer it shows what opening would do if that writer were killed.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			bar := cli.WatchRecovery(a, &w.Options)
			w.Options.TieredDir = a.Tiered
			d, changes, err := rocketstore.Plan(cmd.Context(), args[0], &w.Options)
			bar.Clear()
			if err != nil && !stores.IsRefusal(err) {
				return err
			}
			p := opening.PlanOf(a, d, changes, err)
			if p.Error != nil || p.TruncatedAt != nil || opening.LostUnasked(p.Lost, p.Warnings) {
				a.Raise(cli.StatusFindings)
			}
			opening.RemarkOnUnread(a, w.Options.Recovery.OnDamage, p.Believed)
			if a.JSON {
				return a.Line(p)
			}
			opening.PrintPlan(a, p)
			return nil
		},
	}
	w.AddTo(cmd)
	w.AddChoices(cmd)
	return cmd
}
