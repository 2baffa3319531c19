package find

import (
	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func tailVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var s records.Selection
	var body, format string
	var follow bool
	var last int
	cmd := &cobra.Command{
		Use:   "tail DIR [-f]",
		Short: "Print the last records of the log, and follow new ones with -f",
		Long: `Print the last records of the log. With -f, keep printing new records until Ctrl-C. tail reads the
files directly, so it needs no consumer group or network. If the log has too few matches, tail begins
with the newest that only a compaction log or tiered storage has.

tail waits for a partly written record. It reports damage once complete records follow it. --from
starts at a physical offset, and --cursor starts where the previous call ended.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.Prepare(a); err != nil {
				return err
			}
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				input.ReportIncomplete(a, d, s.Range.From)
				p, err := s.NewPrinter(a, d, format, body)
				if err != nil {
					return err
				}
				defer p.Warn()
				return s.Tail(cmd.Context(), a, d, int64(last), follow)
			})
		},
	}
	r.AddTo(cmd)
	s.AddTo(cmd)
	s.AddMessagesFlag(cmd)
	f := cmd.Flags()
	f.BoolVarP(&follow, "follow", "f", false, "keep printing new records")
	f.IntVarP(&last, "number", "n", 10, "number of matching records to start with")
	records.AddPrintFlags(cmd, &body, &format)
	return cmd
}
