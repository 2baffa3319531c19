package find

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func catVerb(a *cli.App) *cobra.Command {
	var r stores.Asking
	var s records.Selection
	var body, format, behind string
	var count bool
	cmd := &cobra.Command{
		Use:   "cat DIR|URL",
		Short: "List the records of the commit log in log order",
		Long: `List the records of the commit log in log order.

The list continues after damage. A record with a wrong checksum is marked "damaged":"crc". Other
damage is reported as a finding. Records after damage may be leftovers from before an earlier cut.

Messages that only a compaction log or tiered storage has come first, queue by queue. They are marked
"compaction" or "tiered", and have no physical offset. Such a copy also replaces a damaged record.

The records of an atomic batch show "batch at OFFSET", the physical offset of its head.

--selector takes an SQL92 filter on properties, and decides as RocketMQ does. Together with --topic, it
shows what a consumer with that filter gets.

With --cursor FILE, the next call continues where this one stopped, and lists only new records. If a
broker may be running on the store, standard error shows when the store was read.

` + stores.AskingHelp + "\n\n" + flags.WhereHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if count && (body != "" || records.ListsMessages(format)) {
				return errors.New("--count prints only a number: leave out --body and --format")
			}
			if err := s.Prepare(a); err != nil {
				return err
			}
			return stores.Ask(a, &r, args[0], s.Resuming(a, format, func(d *read.Dir) error {
				p, err := s.NewPrinter(a, d, format, body)
				if err != nil {
					return err
				}
				defer p.Warn()
				if cmd.Flags().Changed("behind") {
					if _, err := s.Chosen.KeepBehind(cmd.Context(), d, behind, finding.Ignore); err != nil { // the walk reports damage
						return err
					}
					s.Filter = s.Chosen.Filter
				}
				defer stores.PrintReadTime(a, d, time.Now())
				if count {
					return printCount(cmd.Context(), a, d, &s)
				}
				return s.Each(cmd.Context(), a, d, s.Print)
			}))
		},
	}
	r.AddTo(cmd)
	s.AddTo(cmd)
	s.AddMessagesFlag(cmd)
	cmd.Flags().StringVar(&behind, "behind", "", "only the messages in the lag of this consumer `group`, with its jobs and retries")
	cmd.Flags().BoolVar(&count, "count", false, "print only the number of matches")
	records.AddPrintFlags(cmd, &body, &format)
	cmd.MarkFlagsMutuallyExclusive("behind", "cursor")
	return cmd
}

func printCount(ctx context.Context, a *cli.App, d *read.Dir, s *records.Selection) error {
	n, err := s.Count(ctx, a, d)
	switch {
	case err != nil:
	case a.JSON:
		err = a.Line(map[string]int64{"count": n})
	default:
		_, err = fmt.Fprintln(a.Out, n)
	}
	return err
}
