package find

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

const pendingHelp = `List the messages that are not finished, in log order.

  timer            waits for its delivery time
  delay            waits for its delay level
  unacknowledged   was popped or handed to a worker, and comes back when due
  retrying         is such a job that its worker has failed or postponed; JSON, CSV and
                   --kind unacknowledged count it as unacknowledged
  retry            is a copy that waits for another attempt of its group
  dead             is a dead letter of its group
  transaction      waits for the answer of its producer
  given-up         is a transaction that the broker has stopped asking about

ERROR is the text with which a worker of package workqueue has last failed the job. For a
transaction it is the history, if that is unusual.
The list and the filters use the topic that the producer named. --since and --until go by the store
time of the listed record. A running broker saves its progress every few seconds, so the list can
have messages that it has just finished.

The verbs commit, rollback, retry and cancel change the messages that the same filters list.`

// pendingFlags holds the flags that choose pending messages.
type pendingFlags struct {
	reading       stores.Reading
	selection     records.Selection
	groups, kinds flags.Several[string]
	stuckAt       flags.Time
}

func (p *pendingFlags) addTo(cmd *cobra.Command, kinds []string) {
	p.reading.AddTo(cmd)
	p.selection.AddTo(cmd)
	cmd.Flag("cursor").Hidden = true
	flags.AddSeveral(cmd, &p.groups, "group", "only messages of this consumer group, or transactions of this producer group")
	flags.AddSeveral(cmd, &p.kinds, "kind", "only this kind: "+strings.Join(kinds, ", "))
	cmd.Flags().Var(&p.stuckAt, "stuck-at", "only dead letters, given-up transactions, and what is due or open for over a minute at this time")
}

func (p *pendingFlags) prepare(a *cli.App) error {
	if p.selection.Cursor != "" {
		return errors.New("pending has no --cursor, because old messages can become pending: use --from to skip a part of the log")
	}
	return p.selection.Prepare(a)
}

func (p *pendingFlags) query() pending.Query {
	return pending.Query{Filter: p.selection.Filter, Groups: p.groups, Kinds: p.kinds, StuckAt: int64(p.stuckAt), Range: p.selection.Range}
}

func pendingVerb(a *cli.App) *cobra.Command {
	var chosen pendingFlags
	var body, format string
	cmd := &cobra.Command{
		Use:   "pending DIR",
		Short: "List timers, retries, dead letters and other unfinished messages",
		Long:  pendingHelp,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return fmt.Errorf("unknown arguments %q: want DIR, or one of commit, rollback, retry and cancel before DIR", args)
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := chosen.prepare(a); err != nil {
				return err
			}
			return stores.Read(a, &chosen.reading, args[0], func(d *read.Dir) error {
				defer stores.PrintReadTime(a, d, time.Now())
				p, err := records.NewPendingPrinter(a, d, format, body, &chosen.selection.Decoding)
				if err != nil {
					return err
				}
				defer p.Warn()
				stores.WarnOfUnread(a, d, "", nil)
				return printPending(cmd.Context(), a, p, &chosen.selection, chosen.query())
			})
		},
	}
	chosen.addTo(cmd, append(pending.Kinds(), pending.Retrying))
	records.AddPrintFlags(cmd, &body, &format)
	for _, v := range changeVerbs() {
		cmd.AddCommand(v.command(a))
	}
	return cmd
}

func printPending(ctx context.Context, a *cli.App, p *records.PendingPrinter, s *records.Selection, q pending.Query) error {
	var n int64
	q.Losses = true
	for it, err := range pending.List(ctx, p.Dir, q, a.Finding) {
		if err == nil {
			s.Chosen.CountKeys(&it.Record.Record)
			err = p.PrintItem(&it)
		}
		n++
		if err != nil || n == s.Limit {
			return err
		}
	}
	a.Remarks(s.Chosen.UnmetKeys())
	if s.Given() != nil {
		defer s.Conclude(ctx, a, p.Dir, n > 0, nil)
	}
	if n == 0 && !a.JSON {
		fmt.Fprintln(a.Err, "no pending message found")
	}
	if n == 0 {
		if len(q.Groups) > 0 {
			a.Remark(records.GroupsHint)
		}
		if s.Chosen.Expr != nil {
			a.Remark("--where sees the topic that the producer named; --kind selects retries or dead letters")
		}
	}
	return nil
}
