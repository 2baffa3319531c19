package check

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// transactionChecker checks transactions: the 3.1 state table and redo log, and the 4.x half and op messages.
type transactionChecker struct {
	dir      *read.Dir
	out      *reporter
	log      *checkedLog
	queueEnd func(topic string, id int32) (end int64, logged bool)

	histories *historyChecker

	lastOffset int64 // highest physical offset in the redo log
	redo       *follower[transactions.RedoUnit]
	hasTable   bool
	hasRedo    bool
	unreadRedo bool     // a part of the redo log is unreadable, so missing units are not reported
	prepares   int64    // prepared messages in the log; any implies a table and a redo log
	redoLate   *absence // records after the last redo unit
	noRedo     *absence // records missing between two redo units
}

func newTransactionChecker(ctx context.Context, d *read.Dir, out *reporter, log *checkedLog, queueEnd func(string, int32) (int64, bool)) *transactionChecker {
	c := &transactionChecker{dir: d, out: out, log: log, queueEnd: queueEnd, histories: newHistoryChecker(ctx, d, out)}
	segs, _ := c.dir.ListSegments(derive.StateTableDir, finding.Ignore) // finish reports a failure
	c.hasTable = len(segs) > 0
	segs, err := c.dir.ListSegments(derive.RedoLogDir, finding.Ignore)
	c.hasRedo, c.unreadRedo = err == nil && len(segs) > 0, err != nil
	for u, err := range transactions.RedoLog(context.Background(), c.dir, finding.Ignore) {
		if err != nil {
			c.unreadRedo = true
			continue
		}
		c.lastOffset = max(c.lastOffset, u.PhysicalOffset)
		c.log.stats.RedoUnits++
	}
	c.redo = follow(transactions.RedoLog(context.Background(), d, out.report), func(u *transactions.RedoUnit) int64 { return u.PhysicalOffset }, c.checkStrayRedo)
	return c
}

// record checks a record's part in a transaction.
func (c *transactionChecker) record(r *read.LogRecord) error {
	if err := c.histories.Add(r); err != nil {
		return err
	}
	tx := r.SysFlag.Transaction()
	if tx == 0 {
		c.checkHalfOrOp(r)
		return nil
	}
	if tx == message.FlagPrepared { // only 3.1 stores this flag; 4.x flags just the commit
		c.prepares++
	}
	if !c.hasTable && !c.hasRedo && c.prepares == 0 {
		return nil
	}
	if err := c.compareRedo(r); err != nil || tx == message.FlagPrepared {
		return err
	}
	return c.checkEnd(r)
}

// checkEnd reports a commit or rollback without its prepared message.
func (c *transactionChecker) checkEnd(r *read.LogRecord) error {
	at := r.PreparedTransactionOffset
	if c.histories.Knows(at) || at < c.log.stats.LogStart || c.log.mayBeGivenUp(at) {
		return nil
	}
	rec, err := c.log.recordAt(at)
	if err == nil && (rec == nil || rec.SysFlag.Transaction() != message.FlagPrepared) {
		f := r.Finding(finding.Orphan, finding.Warning, "the record ends a transaction at %d, where no prepared message starts", at)
		f.Expected = "a prepared message at " + finding.Decimal(at)
		c.out.report(f)
	}
	return err
}

// compareRedo compares a record with its redo unit.
func (c *transactionChecker) compareRedo(r *read.LogRecord) error {
	want, _ := derive.Event(&r.Record)
	ok, err := c.redo.match(r.PhysicalOffset, func(u *transactions.RedoUnit) {
		c.closeNoRedo()
		if u.Unit == want {
			return
		}
		f := finding.Finding{
			Kind: finding.WrongRedo, Severity: finding.Error, File: u.File, Offset: u.Offset,
			Expected: transactions.RedoText(want), Found: transactions.RedoText(u.Unit),
			Text: fmt.Sprintf("unit %d of the redo log does not match its record at %d", u.Index, r.PhysicalOffset),
		}
		if u.Size != want.Size {
			f.Offset += 8
		} else {
			f.Offset += 12
		}
		c.out.report(f)
	})
	if ok || err != nil {
		return err
	}
	next, err := c.redo.front()
	switch {
	case err != nil:
	case next == nil:
		c.redoLate = c.redoLate.add(r, r.PhysicalOffset)
	default:
		if c.noRedo == nil {
			c.noRedo = &absence{From: r.PhysicalOffset, File: next.File, Offset: next.Offset}
		}
		c.noRedo.To = r.PhysicalOffset + int64(r.Size)
		c.noRedo.Records++
	}
	return err
}

// closeNoRedo reports the current run of records without a redo unit.
func (c *transactionChecker) closeNoRedo() {
	a := c.noRedo
	c.noRedo = nil
	if a == nil || c.unreadRedo {
		return
	}
	c.out.report(finding.Finding{
		Kind: finding.MissingRedo, Severity: finding.Error, File: a.File, Offset: a.Offset, From: a.From, To: a.To,
		Text: fmt.Sprintf("the redo log has no unit for %s of transactions, starting at %d", finding.Count(a.Records, "record", "records"), a.From),
	})
}

// checkStrayRedo examines a redo unit that matched no record.
func (c *transactionChecker) checkStrayRedo(u transactions.RedoUnit) error {
	at := u.PhysicalOffset
	if c.log.postpone(at, func() error { return c.checkStrayRedo(u) }) {
		return nil
	}
	f := finding.Finding{Kind: finding.WrongRedo, Severity: finding.Error, File: u.File, Offset: u.Offset, Found: transactions.RedoText(u.Unit)}
	rec, err := c.log.recordAt(at)
	switch {
	case err != nil, at >= 0 && at < c.log.stats.LogStart:
		return err
	case rec != nil && rec.Size == u.Size && rec.SysFlag.Transaction() != 0:
		return nil // a harmless duplicate
	case rec != nil:
		f.Text = fmt.Sprintf("unit %d of the redo log points to an unrelated record at %d", u.Index, at)
	case c.log.inDamage(at):
		f.Severity, f.Text = finding.Info, fmt.Sprintf("unit %d of the redo log points to %d, where the log is damaged", u.Index, at)
	case at >= c.log.stats.LogEnd:
		f.Kind, f.Severity = finding.RedoBeyond, finding.Warning
		f.Text = fmt.Sprintf("unit %d of the redo log points to %d, but the log ends at %d", u.Index, at, c.log.stats.LogEnd)
	default:
		f.Text = fmt.Sprintf("unit %d of the redo log points to %d, where no record starts", u.Index, at)
	}
	c.out.report(f)
	return nil
}

// finish checks every state record, and reports the transactions that lack a state record or a redo unit.
func (c *transactionChecker) finish(ctx context.Context) error {
	if err := c.out.handleError(ctx, c.redo.drain()); err != nil { // also reports foreign files in an otherwise empty folder
		return err
	}
	c.closeNoRedo()
	if a := c.redoLate; a != nil && !c.unreadRedo {
		what := "at the end of the log without a unit in the redo log"
		if !c.hasRedo {
			what = "in the log, and there is no redo log"
		}
		c.out.report(finding.Finding{
			Kind: finding.MissingRedo, Severity: c.log.stats.lagSeverity(), File: derive.RedoLogDir, From: a.From, To: a.To,
			Text: fmt.Sprintf("%s of transactions %s; the first is in %s at %d", finding.Count(a.Records, "record", "records"), what, a.File, a.Offset),
		})
	}
	for s, err := range transactions.StateTable(ctx, c.dir, c.out.report) {
		if err == nil && !c.out.stopped {
			c.log.stats.StateRecords++
			err = c.compareState(&s)
		}
		if err := c.out.handleError(ctx, err); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return c.out.handleError(ctx, c.histories.finish())
}

func (c *transactionChecker) close() {
	c.histories.Close()
	c.redo.stop()
}
