package look

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func checkVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var o check.Options
	var all bool
	var cursor string
	cmd := &cobra.Command{
		Use:   "check DIR",
		Short: "Check a store against its commit log and report what is wrong",
		Long: `Check a store against its commit log in one pass: consume queues, batch queues, extensions, index,
checkpoint, config files and transactions. It also reads compaction logs and tiered storage. The check
changes nothing and continues after damage. It can run beside a broker.

The output begins with the verdict. Then come the loss by topic and group, the commands to run in
order, and the findings, worst first. "Healthy" means that every message is reachable. Warnings and
errors make the exit status 1; messages that were deleted unread do not. Normal traces of a killed or
running broker have severity "info" and are listed only with --all.

With --cursor FILE, an interrupted check resumes after the last completed segment. Findings are then
printed as they come, and only once. FILE is removed when the check completes. A store with 3.1
transactions or batch queues is always checked from the start.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				stats := &check.Stats{}
				o.Stats = stats
				bar := a.Progress()
				o.Progress = bar.Update
				place := &checkCursor{file: resume.Cursor(cursor)}
				if err := place.open(&o); err != nil {
					return err
				}
				began := time.Now()
				out := &checkOutput{a: a, all: all, hold: maxHeld}
				if cursor != "" { // a resumed check does not repeat them, and a kill would lose those that wait
					out.hold = 0
				}
				for f, err := range check.Run(cmd.Context(), d, o) {
					bar.Clear()
					switch {
					case err != nil && cmd.Context().Err() != nil:
						continue // place.close reports the cancellation
					case err != nil:
						a.Trouble(err)
						continue
					}
					if err := out.add(f); err != nil {
						return err
					}
				}
				bar.Clear()
				if err := place.close(cmd.Context()); err != nil {
					out.printFindings()
					return err
				}
				stores.PrintReadTime(a, d, began)
				return out.finish(d, stats, began)
			})
		},
	}
	r.AddTo(cmd)
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "also print findings of severity info")
	f.IntVar(&o.Max, "max", 100, "maximum findings printed per kind and file (-1: all)")
	f.StringVar(&cursor, "cursor", "", "file that records progress, so that an interrupted check can resume")
	f.StringVar(&o.DelayLevels, "delay-levels", "", "the broker's messageDelayLevel, used to compute delivery times")
	return cmd
}
