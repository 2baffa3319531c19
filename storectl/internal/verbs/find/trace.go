package find

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/why"
	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
	"github.com/rocketstore/rocketstore/trace"
)

func traceVerb(a *cli.App) *cobra.Command {
	var n flags.Network
	var r stores.Reading
	var topic string
	var limit int
	var since time.Duration
	chosen := finder{maxScan: defaultScan}
	cmd := &cobra.Command{
		Use:   "trace [DIR] MSGID | trace DIR --key K",
		Short: "Show when a message was sent, stored and consumed",
		Long: `Fetch a message's trace from the brokers and print it in time order: the send, the end of its
transaction, and each delivery. MSGID is the unique id that send prints. Only clients with tracing
enabled leave a trace. The exit status is 1 if there is none.

With DIR, trace reads that store instead of asking brokers. It then also shows the message's own
records in every topic that it passed through. The filters of cat may replace MSGID, and --limit then
counts messages. --topic names the topic of the traces, so choose a topic with --where 'topic == "T"'.`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if slices.Contains(args, "") {
				return errors.New("DIR or MSGID is empty: give a value")
			}
			begin := int64(0)
			if since != 0 {
				begin = time.Now().Add(-since).UnixMilli()
			}
			if len(args) == 2 || chosen.Given() != nil {
				chosen.Spec.Since = begin
				if !cmd.Flags().Changed("limit") {
					limit = 0
				}
				return traceStore(a, &r, &chosen, args, topic, int64(limit))
			}
			t, err := findTrace(cmd.Context(), n.ClientOptions(), topic, args[0], limit, begin)
			if err != nil {
				return err
			}
			return showTrace(a, t, topic)
		},
	}
	n.AddTo(cmd)
	flags.AddLogDirs(cmd, &r.LogDirs)
	f := cmd.Flags()
	f.StringVarP(&topic, "topic", "t", trace.Topic, "the topic of trace messages")
	f.IntVar(&limit, "limit", 64, "maximum trace messages per broker")
	f.Var((*flags.Age)(&since), "since", "only traces of this recent period, such as 24h, or since a time")
	chosen.AddTo(cmd)
	return cmd
}

// findTrace queries the brokers for a message's trace.
func findTrace(ctx context.Context, o producer.ClientOptions, topic, id string, limit int, begin int64) (*traces.Timeline, error) {
	c, err := client.New(&o)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	messages, err := c.Query(ctx, topic, id, limit, begin, 0)
	if err != nil && len(messages) == 0 {
		return nil, err
	}
	var records []trace.Record
	for _, m := range messages {
		for r, err := range trace.Decode(m.Body) {
			if err == nil { // an unreadable record must not hide the others
				records = append(records, r)
			}
		}
	}
	return traces.NewTimeline(id, records), nil
}

// showTrace prints a timeline.
func showTrace(a *cli.App, t *traces.Timeline, topic string) error {
	if t.Empty() {
		a.Missing(fmt.Errorf("no trace of message %s in topic %s", t.ID, topic))
		return nil
	}
	if !a.JSON {
		return t.WriteText(a.Out)
	}
	all := slices.Concat(t.Sends, t.Ends, t.Recalls)
	for _, c := range t.Consumes {
		for _, half := range []*trace.Record{c.Before, c.After} {
			if half != nil {
				all = append(all, *half)
			}
		}
	}
	for i := range all {
		if err := a.Line(traceRow(&all[i])); err != nil {
			return err
		}
	}
	return nil
}

// traceRow returns the JSON row of a trace record.
func traceRow(c *trace.Record) any {
	return struct {
		Kind          string `json:"kind"`
		Time          int64  `json:"time"`
		Group         string `json:"group"`
		Topic         string `json:"topic,omitempty"`
		MsgID         string `json:"msgId"`
		OffsetMsgID   string `json:"offsetMsgId,omitempty"`
		StoreHost     string `json:"storeHost,omitempty"`
		Cost          int64  `json:"cost"`
		Success       bool   `json:"success"`
		RequestID     string `json:"requestId,omitempty"`
		RetryTimes    int    `json:"retryTimes,omitempty"`
		State         string `json:"state,omitempty"`
		FromCheck     bool   `json:"fromCheck,omitempty"`
		TransactionID string `json:"transactionId,omitempty"`
	}{
		c.Kind.String(), c.Time, c.Group, c.Topic, c.MessageID, c.OffsetID, c.StoreHost, c.Cost, c.Success, c.RequestID, c.RetryTimes, c.State,
		c.FromCheck, c.TransactionID,
	}
}

// traceStore prints the histories of messages from a store directory. args are DIR and an optional MSGID.
func traceStore(a *cli.App, r *stores.Reading, chosen *finder, args []string, topic string, limit int64) error {
	if a.Verb.Flags().Changed("namesrv") && len(args) == 1 {
		return fmt.Errorf("--%s needs DIR: brokers find a trace only by MSGID", chosen.Given()[0])
	}
	if err := chosen.Compile(a); err != nil {
		return err
	}
	if len(args) == 2 {
		chosen.named = &find.Filter{ID: args[1]}
	}
	ctx := a.Verb.Context()
	return stores.Read(a, r, args[0], func(d *read.Dir) error {
		input.ReportIncomplete(a, d, 0)
		defer stores.PrintReadTime(a, d, time.Now())
		if chosen.Given() == nil {
			stores.WarnOfUnread(a, d, "", nil)
			return printEvents(ctx, a, d, args[1], topic)
		}
		return chosen.eachMessage(ctx, a, d, limit, func(m *read.LogRecord) error {
			id := m.ID()
			if m.InBatch || id == "" {
				id = cmp.Or(read.UniqueKey(m), id)
			}
			if id != "" {
				return printEvents(ctx, a, d, id, topic)
			}
			// An archived message without an id has neither copies nor traces that could be found.
			eventTable(a, why.Event{Time: m.StoreTimestamp, What: "stored", Text: archived.Describe(&m.Record), File: m.File, Offset: m.FileOffset})
			return nil
		})
	})
}

// printEvents prints the history of one message.
func printEvents(ctx context.Context, a *cli.App, d *read.Dir, id, topic string) error {
	events, err := why.Trace(ctx, d, id, why.TraceOptions{Topic: topic, MaxScan: defaultScan}, a.Finding)
	if err != nil {
		return err
	}
	if len(events) == 0 {
		reportNoEvents(ctx, a, d, id)
	}
	eventTable(a, events...)
	return nil
}

func reportNoEvents(ctx context.Context, a *cli.App, d *read.Dir, id string) {
	if loss := d.LossOfID(ctx, id); loss != "" {
		a.Missing(fmt.Errorf("message %s was not found in the store; %s", id, loss))
		return
	}
	a.Missing(fmt.Errorf("message %s was not found in the store", id))
	explainAbsence(ctx, a, d, "")
}

func eventTable(a *cli.App, events ...why.Event) {
	t := a.Table(cli.Left("TIME", 24), cli.Left("EVENT", 20), cli.Left("WHAT", 0))
	for _, e := range events {
		t.Add(e, cli.Clock(e.Time), e.What, fmt.Sprintf("%s (%s, offset %d)", e.Text, e.File, e.Offset))
	}
}
