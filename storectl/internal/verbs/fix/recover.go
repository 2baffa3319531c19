package fix

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/opening"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func recoverVerb(a *cli.App) *cobra.Command {
	var w stores.Writing
	var count bool
	cmd := &cobra.Command{
		Use:   "recover DIR",
		Short: "Recover a store after a crash and close it cleanly",
		Long: `Open a store for writing, recover it, close it cleanly, and report what was found and done.

The store is refused and left unchanged if the log is damaged in the middle, is shorter than at the last
clean stop, or is only partly there. Then choose, after a preview with plan and the same flag:

  --on-damage skip          keep the good records after the damage
  --on-damage cut-and-keep  end the log before the damage

Both save the removed bytes in lost+found, and both accept that messages are missing.
The output ends with the messages that are lost, by topic, queue and queue offset. To count them, recover
checks the whole store if it meets a fault. Unlike "storectl repair DIR", it cannot be undone.
The exit status is 1 if the store was refused or messages are lost, and otherwise 0.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			w.Options.HoldDelayed = true
			out, err := opening.Recover(cmd.Context(), a, args[0], &w.Options, count)
			if err != nil {
				return err
			}
			if out.Error != nil || opening.HasLoss(out.Lost, out.Warnings) {
				a.Raise(cli.StatusFindings)
			}
			if a.JSON {
				return a.Line(out)
			}
			opening.PrintOutcome(a, out)
			return nil
		},
	}
	w.AddTo(cmd)
	w.AddChoices(cmd)
	cmd.Flags().BoolVar(&count, "count", false, "count the messages that can be read, in a pass over the log")
	return cmd
}
