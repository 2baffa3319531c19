package inspect

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/txstate"
)

// Transaction is what the commit log shows of one transaction.
type Transaction struct {
	// Number is the position in the state table, or the queue offset of the newest half message.
	Number int64
	// State is Prepared while the transaction takes an answer, and for a lost one. A given-up one counts as rolled back.
	State txstate.State
	Half  bool
	// CommitOffset is the physical offset of the prepared message, or of its newest copy.
	CommitOffset int64
	// These fields come from the message, and are empty if it is missing. Group is the producer group.
	Group, Topic, MsgID string
	// StoreTimestamp is the store time of that message in ms.
	StoreTimestamp int64
	// Outcome is "open", "committed", "rolled back", "given up", "lost", or "ended" if the log no longer shows how.
	Outcome string
	// History tells people of the checks, of each commit and rollback, and of a broker that asks although it should not, or the reverse.
	History string
}

// Open reports whether the transaction waits for an answer.
func (t *Transaction) Open() bool { return t.State == txstate.Prepared }

// Transactions yields the transactions, also the finished ones. It reports those that the state table or the saved progress contradicts.
//
// An error means that a file could not be read. The caller may continue, unless ctx has ended.
func (d *Dir) Transactions(ctx context.Context, report func(Finding)) iter.Seq2[Transaction, error] {
	return list(ctx, d, report, func(report reporter) iter.Seq2[transactions.Transaction, error] {
		return transactions.List(ctx, d.opened(), transactions.Query{}, report)
	}, func(t transactions.Transaction) Transaction {
		h := t.History
		return Transaction{t.Number, t.State, h.Half, t.CommitOffset, t.Group, t.Topic, t.MsgID, t.StoreTimestamp, string(h.Outcome), h.String()}
	})
}

// The kinds of pending messages.
const (
	PendingTimer          = pending.Timer          // waits for its delivery time
	PendingDelay          = pending.Delay          // waits for its delay level
	PendingUnacknowledged = pending.Unacknowledged // a job that a worker has got, and that comes back when due
	PendingRetry          = pending.Retry          // a copy that waits for another attempt of its group
	PendingDead           = pending.Dead           // a dead letter of its group
	PendingTransaction    = pending.Transaction    // waits for the answer of its producer
	PendingGivenUp        = pending.GivenUp        // a transaction that the broker has stopped asking about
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
