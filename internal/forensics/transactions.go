package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
)

// StateTable yields the records of the 3.1 state table in order. It handles damage and errors like [Dir.Queues].
func (d *Dir) StateTable(ctx context.Context, report func(finding.Finding)) iter.Seq2[transactions.StateRecord, error] {
	return transactions.StateTable(ctx, d.configured(), report)
}

// RedoLog yields the units of the 3.1 redo log in order. It handles damage and errors like [Dir.Queues].
func (d *Dir) RedoLog(ctx context.Context, report func(finding.Finding)) iter.Seq2[transactions.RedoUnit, error] {
	return transactions.RedoLog(ctx, d.configured(), report)
}

// HasHalfTopic reports whether the store may hold transactions in the form of 4.3 and later. A store with a state
// table may too, if a 4.x broker took it over.
func (d *Dir) HasHalfTopic() bool { return d.opened.HasHalfTopic() }

// HalfTransactions yields the open 4.x transactions by queue offset. A half message is open if it is not before the
// stored progress, has no later copy and no commit, and no op message names it or its original. HalfTransactions reads the whole
// log. It reports the same findings as [Dir.Log], and a damaged offsets file.
func (d *Dir) HalfTransactions(ctx context.Context, report func(finding.Finding)) iter.Seq2[transactions.Transaction, error] {
	return transactions.OpenHalves(ctx, d.configured(), report)
}

// HasStateTable reports whether the store keeps transactions the 3.1 way, even if the files are missing. The
// evidence is the folder, the store's marker, the line, or, without a marker, a prepared message in the log.
func (d *Dir) HasStateTable() bool { return d.opened.HasStateTable() }

// Transactions yields the state records with their messages, or the open transactions if the table is lost. It reports the same findings as [Dir.StateTable], and
// also records that are open without a message, renumbered, or inconsistent with their message.
func (d *Dir) Transactions(ctx context.Context, report func(finding.Finding)) iter.Seq2[transactions.Transaction, error] {
	return transactions.InStateTable(ctx, d.configured(), report)
}

// RedoUnits is like [Dir.RedoLog], but also reports units that match no record. It accepts units whose records have
// expired.
func (d *Dir) RedoUnits(ctx context.Context, report func(finding.Finding)) iter.Seq2[transactions.RedoUnit, error] {
	return transactions.RedoUnits(ctx, d.configured(), report)
}
