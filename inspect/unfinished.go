package inspect

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/txstate"
)

// Transaction is a record of the state table with its prepared message, or a half message of RocketMQ 4.3 and later.
type Transaction struct {
	// Number is the position in the state table, or the queue offset of a half message.
	Number int64
	State  txstate.State
	Half   bool
	// CommitOffset is the physical offset of the prepared message.
	CommitOffset int64
	// These fields come from the message, and are empty if it is missing. Group is the producer group.
	Group, Topic, MsgID string
	// StoreTimestamp is the store time in ms. Without a message, it is accurate only to the second.
	StoreTimestamp int64
}

// Open reports whether the transaction is neither committed nor rolled back.
func (t *Transaction) Open() bool { return t.State == txstate.Prepared }

// Transactions yields the records of the state table, also the finished ones, and then the open half messages.
//
// An error means that a file could not be read. The caller may continue, unless ctx has ended.
func (d *Dir) Transactions(ctx context.Context, report func(Finding)) iter.Seq2[Transaction, error] {
	return list(ctx, d, report, func(report reporter) iter.Seq2[transactions.Transaction, error] {
		return transactions.All(ctx, d.opened(), report)
	}, func(t transactions.Transaction) Transaction {
		return Transaction{t.Number, t.State, t.Half, t.CommitOffset, t.Group, t.Topic, t.MsgID, t.StoreTimestamp}
	})
}

// The kinds of pending messages.
const (
	PendingTimer          = pending.Timer          // waits for its delivery time
	PendingDelay          = pending.Delay          // waits for its delay level
	PendingUnacknowledged = pending.Unacknowledged // a job that a worker has got, and that comes back when due
	PendingRetry          = pending.Retry          // a copy that waits for another attempt of its group
	PendingDead           = pending.Dead           // a dead letter of its group
	PendingTransaction    = pending.Transaction    // neither committed nor rolled back
)

// PendingQuery selects pending messages. The zero value selects all.
type PendingQuery struct {
	// Filter sees the topic that the producer named, unless it names the topic that holds the record.
	Filter Filter
	// Groups and Kinds, if not empty, are the values that [Pending] may have.
	Groups, Kinds []string
}

// Pending is a message that is not finished.
type Pending struct {
	Kind string // such as [PendingTimer]
	// Retrying marks an unacknowledged job that no worker has, because the last one has failed or postponed it.
	Retrying bool
	// Topic is the topic that the producer named. If the store does not tell, it is the retry or dead-letter topic.
	Topic string
	// Group is the consumer group, or the producer group of a transaction. Timers and delayed messages have none.
	Group string
	Keys  []string
	// Due is when the message is delivered or comes back, in ms. It is 0 for dead letters and transactions.
	Due int64
	// LastError is the text of the last failure of a job, if its worker has given one.
	LastError string
	// Record is the message as stored.
	Record LogRecord
}

// Pending yields the unfinished messages, mostly in log order. A message appears once for each group that has it open. The answer
// comes from the log and the saved progress, so lost queues hide nothing. A running broker saves its progress every few seconds,
// so the list can have messages that it has just finished. An error ends the list.
func (d *Dir) Pending(ctx context.Context, q PendingQuery, report func(Finding)) iter.Seq2[Pending, error] {
	return list(ctx, d, report, func(report reporter) iter.Seq2[pending.Item, error] {
		d.reportUnread("", nil, report)
		return pending.List(ctx, d.opened(), pending.Query{Filter: q.Filter.forReaders(), Groups: q.Groups, Kinds: q.Kinds, Losses: true}, report)
	}, func(it pending.Item) Pending {
		return Pending{it.Kind, it.Retrying, it.Topic, it.Group, it.Keys, it.Due, it.LastError, recordOf(it.Record)}
	})
}
