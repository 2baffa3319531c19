package find

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

var errWhy = errors.New("name the message after DIR: either TOPIC QUEUE OFFSET, or MSGID, or filters such as --key")

func whyVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var q why.Request
	var groups flags.Several[string]
	var chosen finder
	var limit int64
	cmd := &cobra.Command{
		Use:   "why DIR TOPIC QUEUE OFFSET | why DIR MSGID | why DIR --key K",
		Short: "Find out why a message has not reached its consumers",
		Long: `Follow a message from its record to its consumers: transaction, delay, queue unit, tags code, topic
and group settings, the group's offset, and retries. Each step is ok, waiting or broken, and names
the file and offset that show it. The message stops at the first step that is not ok. MSGID is the
broker's id or the client's id (UNIQ_KEY). With the filters of cat, why follows each match.

Subscriptions are not stored, so compare the tag with the group's subscription yourself. The exit
status is 0 if every known group has received the message, and 1 otherwise.`,
		Args: func(_ *cobra.Command, args []string) error {
			byID, byPlace := len(args) == 2, len(args) == 4
			byFlags := len(args) == 1 && chosen.Given() != nil
			namesMessages := byID || byPlace || byFlags
			if !namesMessages || slices.Contains(args, "") {
				return errWhy
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if chosen.named, err = namedMessage(args, &q); err != nil {
				return err
			}
			if err := chosen.Compile(a); err != nil {
				return err
			}
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				input.ReportIncomplete(a, d, 0)
				ctx := cmd.Context()
				if chosen.Given() == nil {
					stores.WarnOfUnread(a, d, q.Topic, chosen.named.Queue)
					return answerGroups(ctx, a, d, q, groups)
				}
				chosen.maxScan = q.MaxScan
				return chosen.eachMessage(ctx, a, d, limit, func(m *read.LogRecord) error {
					return answerGroups(ctx, a, d, requestFor(m, q, chosen.Topics), groups)
				})
			})
		},
	}
	chosen.AddTo(cmd)
	r.AddTo(cmd)
	f := cmd.Flags()
	flags.AddSeveral(cmd, &groups, "group", "consumer group that waits for the message (default: all with a stored offset)")
	f.StringVar(&q.DelayLevels, "delay-levels", "", "messageDelayLevel of the broker")
	f.Int64Var(&q.MaxScan, "scan", defaultScan, "bytes at the end of the log to search if the index has no match (0: all)")
	f.Var((*flags.Time)(&q.Now), "now", "time at which to evaluate delays (default: now)")
	f.Int64Var(&limit, "limit", 0, "stop after this many messages (0: no limit)")
	return cmd
}

// namedMessage puts the message that the arguments after DIR name into q, and returns its filter. It returns nil without any.
func namedMessage(args []string, q *why.Request) (*find.Filter, error) {
	switch len(args) {
	case 1:
		return nil, nil
	case 2:
		q.ID = args[1]
		return &find.Filter{ID: q.ID}, nil
	}
	err := placeArgs(args[1:], q)
	q.Topic = flags.ParseTopic(args[0], q.Topic)
	return &find.Filter{Topic: q.Topic, Queue: new(q.QueueID), FromQueueOffset: q.QueueOffset, ToQueueOffset: q.QueueOffset + 1}, err
}

// requestFor makes q name a chosen record, unless the arguments have named it. A chosen light queue has its own consumers.
func requestFor(r *read.LogRecord, q why.Request, topics []string) why.Request {
	if q.ID != "" || q.Topic != "" {
		return q
	}
	q.Topic, q.QueueID, q.QueueOffset = string(r.Topic), r.QueueID, r.QueueOffset
	if !r.InBatch {
		q.ID = r.ID()
	}
	derive.LightClaims(&r.Record, func(queue []byte, offset int64) {
		if slices.Contains(topics, string(queue)) {
			q.ID, q.Topic, q.QueueID, q.QueueOffset = "", string(queue), 0, offset
		}
	})
	return q
}

// explainAbsence explains why the store lacks the message that the arguments name. topic may be empty.
func explainAbsence(ctx context.Context, a *cli.App, d *read.Dir, topic string) {
	var spec selection.Spec
	if topic != "" {
		spec.Topics = []string{topic}
	}
	if s, err := spec.Compile(nil); err == nil {
		a.Remarks(s.Explain(ctx, d))
	}
}

// answerGroups prints one answer for each group.
func answerGroups(ctx context.Context, a *cli.App, d *read.Dir, q why.Request, groups flags.Several[string]) error {
	for _, q.Group = range groups.OrZero() {
		if len(groups) > 1 && !a.JSON {
			fmt.Fprintf(a.Out, "group %s:\n", cli.Printable(q.Group))
		}
		if err := answerWhy(ctx, a, d, q); err != nil {
			return err
		}
	}
	return nil
}

// answerWhy prints the answer to one request.
func answerWhy(ctx context.Context, a *cli.App, d *read.Dir, q why.Request) error {
	w, err := why.Run(ctx, d, q, a.Finding)
	if err != nil {
		return err
	}
	if w.Break == 0 && q.ID != "" && !looksLikeID(q.ID) {
		a.Remark(fmt.Sprintf("%q was read as a message id; if it is a topic, add QUEUE and OFFSET", q.ID))
	}
	if w.Break == 0 && w.Steps[0].File == "" && w.Steps[0].What != why.StepLoss { // there is no record
		explainAbsence(ctx, a, d, q.Topic)
	}
	if w.Break >= 0 {
		a.Raise(cli.StatusFindings)
	}
	if a.JSON {
		return a.Line(w)
	}
	whyText(a, w)
	return nil
}

// looksLikeID reports whether s has the form of a generated message id. Clients may also choose other ids.
func looksLikeID(s string) bool {
	return len(s) >= 32 && strings.Trim(s, "0123456789ABCDEFabcdef") == ""
}

// placeArgs reads TOPIC QUEUE OFFSET.
func placeArgs(args []string, q *why.Request) error {
	queue, err := strconv.ParseInt(args[1], 10, 32)
	if err != nil || queue < 0 {
		return fmt.Errorf("QUEUE %s must be a number, 0 or more", args[1])
	}
	offset, err := strconv.ParseInt(args[2], 10, 64)
	if err != nil || offset < 0 {
		return fmt.Errorf("OFFSET %s must be a number, 0 or more", args[2])
	}
	q.Topic, q.QueueID, q.QueueOffset = args[0], int32(queue), offset
	return nil
}

// whyText prints the steps.
func whyText(a *cli.App, w *why.Result) {
	for i, s := range w.Steps {
		mark := "  "
		if i == w.Break {
			mark = "=>"
		}
		fmt.Fprintf(a.Out, "%s %-8s %-24s %s\n", mark, s.State, cli.Printable(s.What), cli.Printable(s.Text))
		if s.File != "" {
			fmt.Fprintf(a.Out, "%-37s %s, offset %d\n", "", cli.Printable(s.File), s.Offset)
		}
	}
	if w.Break < 0 {
		fmt.Fprintln(a.Out, "nothing holds it up")
	} else {
		fmt.Fprintf(a.Out, "it stops at: %s\n", cli.Printable(w.Steps[w.Break].What))
	}
	fmt.Fprintf(a.Err, "looked at %s\n", time.UnixMilli(w.At).UTC().Format(time.RFC3339))
}
