package take

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const convertHelp = `Convert a store with kept files, a DLedger log, RocksDB or several log directories into a plain store in the new
directory NEW. Messages, queue offsets, group progress, topics, delayed messages, timers and open jobs stay. DIR is only
read. Stop its broker first. Compacted topics stay too, and tiered storage is copied into NEW.

The result is compared with the source: each record, and what each group is still owed. Differences and unknown files
are listed as lost, and the exit status is then 1.

A killed DLedger member has entries after its saved committed index. That index is up to three seconds old, so producers
may have been told that these messages are stored. They are kept by default, at the risk of duplicates.

With kept files or a DLedger log, all records get new physical offsets. storectl and our broker still find the old offset
message ids. A real broker finds such messages only by key, unique key or queue offset. A damaged or missing kept file
stops the conversion.`

func convertVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var o convert.Options
	var to, uncommitted string
	cmd := &cobra.Command{
		Use:   "convert DIR --to NEW",
		Short: "Convert kept files, DLedger, RocksDB or several log directories into a plain store",
		Long:  convertHelp,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if uncommitted != "keep" && uncommitted != "drop" {
				return fmt.Errorf("--uncommitted %s: want keep or drop", uncommitted)
			}
			o.DropUncommitted = uncommitted == "drop"
			to, err := r.Target(args[0], to)
			if err != nil {
				return err
			}
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				report, err := convert.Store(cmd.Context(), d, to, &o)
				if err == nil {
					err = volume.GiveCopy(args[0], to)
				}
				if err != nil {
					return fmt.Errorf("convert %s: %w", args[0], err)
				}
				return printConversion(a, to, report)
			})
		},
	}
	flags.AddLogDirs(cmd, &r.LogDirs)
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "directory to create")
	f.StringVar(&o.Dialect, "dialect", "", "line that will open the result: 4.9 or 5.3 (default: the source's)")
	f.StringVar(&uncommitted, "uncommitted", "keep", "what to do with uncommitted DLedger entries: keep or drop")
	f.Int64Var(&o.QueueSegmentSize, "queue-segment-size", 0, "bytes of a new queue file (default: as in the source, or 6000000)")
	f.StringVar(&o.DelayLevels, "delay-levels", "", "the broker's messageDelayLevel, for delayed messages without a queue unit")
	f.StringVar(&o.BrokerName, "broker-name", "", "the broker's brokerName, for the jobs that move (default: as the store shows it, or broker-a)")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

func printConversion(a *cli.App, dir string, report *convert.Report) error {
	verdict := a.Colour(cli.Good, "compared with the source, nothing is missing")
	if len(report.Lost) > 0 {
		a.Raise(cli.StatusFindings)
		verdict = a.Colour(finding.Error, "incomplete, keep the source")
	}
	if a.JSON {
		return a.Line(report)
	}
	for _, text := range report.Notes {
		fmt.Fprintln(a.Out, "note:", cli.Printable(text))
	}
	for _, text := range report.Lost {
		fmt.Fprintln(a.Out, a.Colour(finding.Error, "lost")+":", cli.Printable(text))
	}
	_, err := fmt.Fprintf(a.Out, "%s: a plain %s store with %d records in %d queues; %s\n",
		cli.Printable(dir), report.Dialect, report.Records, report.Queues, verdict)
	return err
}
