package inspect

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/inspect/internal/transactions"
)

// StateRecord is one record of the 3.1 transaction state table, as stored.
//
// Its fields:
//
//	// Number is the record's position in the table. The prepared message may carry a different number.
//	Number int64
//	txstate.Record
//	File   string // path inside the store directory
//	Offset int64  // of the record in File, bytes
type StateRecord = transactions.StateRecord

// StateTable yields the records of the 3.1 state table in order. It handles damage and errors like [Dir.Queues].
func (d *Dir) StateTable(ctx context.Context, report func(Finding)) iter.Seq2[StateRecord, error] {
	return transactions.StateTable(ctx, d.configured(), report)
}

// RedoUnit is one unit of the 3.1 transaction redo log, as stored.
//
// Its fields:
//
//	Index int64 // position in the redo log
//	redolog.Unit
//	File   string // path inside the store directory
//	Offset int64  // of the unit in File, bytes
type RedoUnit = transactions.RedoUnit

// RedoLog yields the units of the 3.1 redo log in order. It handles damage and errors like [Dir.Queues].
func (d *Dir) RedoLog(ctx context.Context, report func(Finding)) iter.Seq2[RedoUnit, error] {
	return transactions.RedoLog(ctx, d.configured(), report)
}

// HasHalfTopic reports whether the store may hold transactions in the form of 4.3 and later. A store with a state
// table may too, if a 4.x broker took it over.
func (d *Dir) HasHalfTopic() bool { return d.opened.HasHalfTopic() }

// HalfTransactions yields the open 4.x transactions by queue offset. A half message is open if it is not before the
// stored progress, has no later copy and no commit, and no op message names it or its original. HalfTransactions reads the whole
// log. It reports the same findings as [Dir.Log], and a damaged offsets file.
func (d *Dir) HalfTransactions(ctx context.Context, report func(Finding)) iter.Seq2[Transaction, error] {
	return transactions.OpenHalves(ctx, d.configured(), report)
}

// Transaction is a 3.1 state record combined with its prepared message, or the equivalent for a 4.x half message.
//
// Its fields:
//
//	// StateRecord is the record on disk. For a half message, Number is its queue offset and File is its log segment.
//	StateRecord
//	// Carried is the number stored in the message, or -1 if the message is missing. It differs from Number if 3.1
//	// renumbered the table after a crash.
//	Carried int64
//	// These fields come from the message and are empty if it is missing.
//	Group, Topic, MsgID string
//	QueueID             int32
//	// StoreTimestamp is the store time in ms. Without a message, it is accurate only to the second.
//	StoreTimestamp int64
//	// Filler is true if the record is a placeholder for an unknown transaction.
//	Filler bool
//
// Its methods:
//
//	Open() bool
type Transaction = transactions.Transaction

// HasStateTable reports whether the store keeps transactions the 3.1 way, even if the files are missing. The
// evidence is the folder, the store's marker, the line, or, without a marker, a prepared message in the log.
func (d *Dir) HasStateTable() bool { return d.opened.HasStateTable() }

// Transactions yields the state records with their messages, or the open transactions if the table is lost. It reports the same findings as [Dir.StateTable], and
// also records that are open without a message, renumbered, or inconsistent with their message.
func (d *Dir) Transactions(ctx context.Context, report func(Finding)) iter.Seq2[Transaction, error] {
	return transactions.InStateTable(ctx, d.configured(), report)
}

// RedoUnits is like [Dir.RedoLog], but also reports units that match no record. It accepts units whose records have
// expired.
func (d *Dir) RedoUnits(ctx context.Context, report func(Finding)) iter.Seq2[RedoUnit, error] {
	return transactions.RedoUnits(ctx, d.configured(), report)
}
