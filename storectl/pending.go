package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/naming"
	"github.com/rocketstore/rocketstore/internal/pending"
	"github.com/rocketstore/rocketstore/message"
)

const pendingHelp = `List the messages that are not finished, in log order.

  timer            waits for its delivery time
  delay            waits for its delay level
  unacknowledged   was popped or handed to a worker, and comes back when due
  retry            waits for another attempt of its group
  dead             is a dead letter of its group
  transaction      is neither committed nor rolled back

The list and the filters use the topic that the producer named. --since and --until go by the store
time of the listed record. A running broker saves its progress every few seconds, so the list can
have messages that it has just finished.`

func (a *app) pending() *cobra.Command {
	var r reading
	var s selection
	var groups, kinds several[string]
	cmd := &cobra.Command{
		Use:   "pending DIR",
		Short: "List timers, retries, dead letters and other unfinished messages",
		Long:  pendingHelp,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.cursor != "" {
				return errors.New("pending has no --cursor, because old messages can become pending: use --from to skip a part of the log")
			}
			if err := s.prepare(); err != nil {
				return err
			}
			return a.read(&r, args[0], func(d *inspect.Dir) error {
				defer a.seen(d, time.Now())
				a.reportArchivedCopies(d, groups)
				return a.printPending(cmd.Context(), d, pending.Query{Filter: s.filter, Groups: groups, Kinds: kinds, Range: s.limits}, s.limit)
			})
		},
	}
	r.flags(cmd)
	s.flags(cmd)
	cmd.Flag("cursor").Hidden = true
	severalFlag(cmd, &groups, "group", "only messages of this consumer group, or transactions of this producer group")
	severalFlag(cmd, &kinds, "kind", "only this kind: "+strings.Join(pending.Kinds(), ", "))
	return cmd
}

// pendingRow is a message of pending or resend in JSON.
type pendingRow struct {
	Kind           string   `json:"kind,omitempty"`
	Topic          string   `json:"topic"`
	QueueID        int32    `json:"queueId"`
	Group          string   `json:"group,omitempty"`
	Keys           []string `json:"keys"`
	Tag            string   `json:"tag,omitempty"`
	Due            int64    `json:"due,omitempty"` // ms
	ReconsumeTimes int32    `json:"reconsumeTimes"`
	UniqueKey      string   `json:"uniqKey,omitempty"`
	MsgID          string   `json:"msgId"`
	PhysicalOffset int64    `json:"physicalOffset"`
	StoreTimestamp int64    `json:"storeTimestamp"`
	StoredTopic    string   `json:"storedTopic"`
	StoredQueueID  int32    `json:"storedQueueId"`
	QueueOffset    int64    `json:"queueOffset"`  // in the stored queue
	To             string   `json:"to,omitempty"` // the destination of resend
}

func pendingRowOf(it *pending.Item) pendingRow {
	r := &it.Record
	m := message.Message{Properties: message.Properties(r.Properties)}
	return pendingRow{
		Kind: it.Kind, Topic: naming.Show(it.Topic), QueueID: it.QueueID, Group: naming.Show(it.Group), Keys: append([]string{}, m.Keys()...),
		Tag: m.Tag(), Due: it.Due, ReconsumeTimes: r.ReconsumeTimes, UniqueKey: m.Property(message.PropertyUniqueKey), MsgID: r.ID(),
		PhysicalOffset: r.PhysicalOffset, StoreTimestamp: r.StoreTimestamp, StoredTopic: naming.Show(string(r.Topic)), StoredQueueID: r.QueueID,
		QueueOffset: r.QueueOffset,
	}
}

func (a *app) printPending(ctx context.Context, d *inspect.Dir, q pending.Query, limit int64) error {
	t := a.table(column{"KIND", 14}, column{"DUE", 24}, column{"TOPIC", 20}, column{"GROUP", 20}, column{"OFFSET", -12}, column{"KEYS", 20})
	var n int64
	for it, err := range pending.List(ctx, d, q, a.finding) {
		if err != nil {
			return err
		}
		due := "-"
		if it.Due != 0 {
			due = clock(it.Due)
		}
		err := t.row(pendingRowOf(&it), it.Kind, due, it.Topic, it.Group, offsetCell(&it.Record), strings.Join(it.Keys, " "))
		if n++; err != nil || n == limit {
			return err
		}
	}
	if n == 0 && !a.json {
		fmt.Fprintln(a.errOut, "no pending message found")
		if len(q.Groups) > 0 {
			a.remark(groupsHint)
		}
		if q.Filter.Where != nil {
			a.remark("--where sees the topic that the producer named; --kind selects retries or dead letters")
		}
	}
	return nil
}

const groupsHint = `check the spelling of --group: "storectl pending DIR" shows the groups that have pending messages`
