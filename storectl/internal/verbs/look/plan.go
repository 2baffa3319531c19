package look

import (
	"github.com/spf13/cobra"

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
refused, would cut the log, or messages are lost.

Opening trusts a clean stop and the checkpoint, so it reads only the end of the log, or none of it. The line
"believed" names the part that is not read. Wrong queue units, duplicate queue offsets and holes in queues
show only during the recovery itself. "storectl check DIR" reads everything and finds all of these.
If opening meets a fault, or with --on-damage, plan also runs that check, and prints its count of the loss.

Plan takes no lock. Beside a running writer it shows what opening would do if that writer were killed.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := opening.Foresee(cmd.Context(), a, args[0], &w.Options)
			if err != nil {
				return err
			}
			if p.Error != nil || p.TruncatedAt != nil || opening.HasLoss(p.Lost, p.Warnings) {
				a.Raise(cli.StatusFindings)
			}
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
