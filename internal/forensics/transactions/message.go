package transactions

import (
	"context"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// Transaction is a row in a list of transactions: a record of the state table or its equivalent, and what the message says.
type Transaction struct {
	// StateRecord is the record on disk for [InStateTable]. For [Describe] it comes from the history, and File is a log segment.
	StateRecord
	// Carried is the number stored in the message, or -1 if the message is missing. It differs from Number if 3.1
	// renumbered the table after a crash.
	Carried int64
	// These fields come from the message and are empty if it is missing. Topic is the one that the producer named.
	Group, Topic, MsgID, Keys string
	QueueID                   int32
	// StoreTimestamp is the store time in ms. Without a message, it is accurate only to the second, or 0.
	StoreTimestamp int64
	// Filler is true if the record is a placeholder for an unknown transaction.
	Filler bool
	// History is nil for [InStateTable].
	History *History
}

// Query selects transactions. The zero value selects all.
type Query struct {
	// Unfinished selects the open, given-up and lost ones.
	Unfinished bool
	// Filter, if not nil, and Range select the transactions with such a record. Filter sees the queue that the producer named.
	Filter *find.Filter
	Range  read.LogRange
}

// List yields the selected transactions. Up to a few thousand come in log order; in a longer list, those that stay unfinished for long
// come later. It reports what [Unfinished] does, and the faults of its rows.
func List(ctx context.Context, d *read.Dir, q Query, report func(finding.Finding)) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		log := d.RecordReader()
		defer log.Close()
		for h, err := range list(ctx, d, q.Unfinished, report) {
			var t Transaction
			if err == nil && !q.selects(d, &log, h) {
				continue
			}
			if err == nil {
				t, err = Describe(&log, h)
			}
			if err == nil && h.Fault != nil && h.Fault.Severity != finding.Info {
				report(*h.Fault)
			}
			if !yield(t, err) {
				return
			}
		}
	}
}

func (q *Query) selects(d *read.Dir, log *read.RecordReader, h *History) bool {
	return q.Filter == nil || slices.ContainsFunc(h.Events, func(e Event) bool {
		if e.At < q.Range.From || q.Range.To > 0 && e.At >= q.Range.To {
			return false
		}
		r, ok, _ := log.Read(e.At, finding.Ignore) // the walk has reported an error
		if !ok || !IsPart(&r) {
			return false
		}
		if e.IsMessage() {
			r.SysFlag = r.SysFlag.WithTransaction(message.FlagPrepared)
		}
		if find.Match(d, q.Filter, &r) {
			return true
		}
		r.Topic, r.QueueID, _ = read.Destination(&r.Record)
		return find.Match(d, q.Filter, &r)
	})
}

// Describe returns the row of a history. It reads the newest message.
func Describe(log *read.RecordReader, h *History) (Transaction, error) {
	t := Transaction{Carried: -1, History: h}
	r, ok, err := log.Read(h.At, finding.Ignore)
	if ok && len(h.Events) > 0 {
		t.describe(&r.Record)
		t.Record, t.File = derive.StateRecord(&r.Record), r.File
	}
	t.Number, t.CommitOffset, t.State = h.Number, h.At, h.State()
	return t, err
}

// describe copies the message's fields into t.
func (t *Transaction) describe(r *commitlog.Record) {
	t.Carried, t.StoreTimestamp, t.MsgID = r.QueueOffset, r.StoreTimestamp, r.ID()
	t.Group = string(message.Lookup(r.Properties, message.PropertyProducerGroup))
	t.Keys = string(message.Lookup(r.Properties, message.PropertyKeys))
	topic, id, _ := read.Destination(r)
	t.Topic, t.QueueID = string(topic), id
}
