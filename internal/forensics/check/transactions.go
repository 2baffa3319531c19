package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// transactionChecker checks transactions: the 3.1 state table and redo log, and the 4.x half and op messages.
type transactionChecker struct {
	dir      *read.Dir
	out      *reporter
	log      *checkedLog
	queueEnd func(topic string, id int32) (end int64, logged bool)

	lastOffset int64 // highest physical offset in the redo log
	table      unitfile.Reader
	first      int64 // number of the table's first record
	next       int64 // first number that does not fit in the table's files
	ended      map[int64]*endedPage
	// untracked holds the open prepared messages that have no state record, by physical offset.
	untracked map[int64]untracked
	// recent and older are two generations of a cache from a prepared message's physical offset to its number.
	recent, older map[int64]int64
	redo          *follower[transactions.RedoUnit]
	hasTable      bool
	hasRedo       bool
	// If part of the table or redo log is unreadable, missing items are not reported.
	unreadTable, unreadRedo bool
	prepares                int64    // prepared messages in the log; any implies a table and a redo log
	redoLate                *absence // records after the last redo unit
	noRedo                  *absence // records missing between two redo units
}

type untracked struct {
	number int64
	group  bool // the message names a producer group
	file   string
	offset int64
}

// maxRemembered limits each of the maps untracked, recent and older.
const maxRemembered = 1 << 16

// endedPage records how 4096 transactions ended in the log: bit 0 is commit, bit 1 is rollback.
type endedPage [4096]byte

func newTransactionChecker(d *read.Dir, out *reporter, log *checkedLog, queueEnd func(string, int32) (int64, bool)) *transactionChecker {
	c := &transactionChecker{
		dir: d, out: out, log: log, queueEnd: queueEnd,
		ended: make(map[int64]*endedPage), untracked: make(map[int64]untracked), recent: make(map[int64]int64),
	}
	segs, err := c.dir.ListSegments(derive.StateTableDir, finding.Ignore)
	c.unreadTable = err != nil
	if err == nil && len(segs) > 0 {
		c.hasTable, c.table = true, c.dir.UnitReader(segs)
		c.first, c.next = segs[0].Start/txstate.RecordSize, segs[len(segs)-1].End()/txstate.RecordSize
	}
	segs, err = c.dir.ListSegments(derive.RedoLogDir, finding.Ignore)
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
	if err := c.compareRedo(r); err != nil {
		return err
	}
	if tx == message.FlagPrepared {
		return c.matchPrepared(r)
	}
	return c.matchEnd(r, tx)
}

// state reads a record of the table. Ok is false if it is missing or invalid.
func (c *transactionChecker) state(number int64) (s txstate.Record, ok bool, err error) {
	if number < 0 || number >= c.next {
		return s, false, nil
	}
	b, err := c.table.Bytes(number*txstate.RecordSize, txstate.RecordSize)
	if err != nil || len(b) < txstate.RecordSize {
		return s, false, err
	}
	s, bad := txstate.Decode(b)
	return s, bad == nil, nil
}

// find returns the table number of the prepared message at off. It tries the message's own number first and then a
// binary search, because the table is in log order.
func (c *transactionChecker) find(number, off int64) (int64, bool, error) {
	s, ok, err := c.state(number)
	if err != nil || ok && s.CommitOffset == off {
		return number, ok, err
	}
	n := int64(sort.Search(int(max(c.next-c.first, 0)), func(i int) bool {
		s, ok, failed := c.state(c.first + int64(i))
		if failed != nil {
			err = failed
		}
		return !ok || s.CommitOffset >= off
	}))
	if err != nil {
		return 0, false, err
	}
	s, ok, err = c.state(c.first + n)
	return c.first + n, ok && s.CommitOffset == off, err
}

// matchPrepared looks up the state record of a prepared message.
func (c *transactionChecker) matchPrepared(r *read.LogRecord) error {
	number, ok, err := c.find(r.QueueOffset, r.PhysicalOffset)
	if ok {
		if len(c.recent) >= maxRemembered {
			c.recent, c.older = make(map[int64]int64), c.recent
		}
		c.recent[r.PhysicalOffset] = number
	}
	if ok || err != nil || len(c.untracked) >= maxRemembered {
		return err
	}
	h := untracked{number: r.QueueOffset, group: len(message.Lookup(r.Properties, message.PropertyProducerGroup)) > 0}
	h.file, h.offset = read.PlaceOf(r)
	c.untracked[r.PhysicalOffset] = h
	return nil
}

// matchEnd links a commit or rollback to its prepared message.
func (c *transactionChecker) matchEnd(r *read.LogRecord, tx message.SysFlag) error {
	at := r.PreparedTransactionOffset
	delete(c.untracked, at)
	for _, known := range []map[int64]int64{c.recent, c.older} {
		if number, ok := known[at]; ok {
			c.trackEnd(number, tx)
			return nil
		}
	}
	if at < c.log.stats.LogStart {
		return nil
	}
	rec, err := c.log.recordAt(at)
	if err != nil {
		return err
	}
	if rec == nil || rec.SysFlag.Transaction() != message.FlagPrepared {
		if !c.log.inDamage(at) {
			f := r.Finding(finding.Orphan, finding.Warning, "the record ends a transaction at %d, where no prepared message starts", at)
			f.Expected = "a prepared message at " + finding.Decimal(at)
			c.out.report(f)
		}
		return nil
	}
	number, ok, err := c.find(rec.QueueOffset, at)
	if ok {
		c.trackEnd(number, tx)
	}
	return err
}

// trackEnd records that the log commits or rolls back a transaction.
func (c *transactionChecker) trackEnd(number int64, tx message.SysFlag) {
	page := c.ended[number/int64(len(endedPage{}))]
	if page == nil {
		page = new(endedPage)
		c.ended[number/int64(len(endedPage{}))] = page
	}
	page[number%int64(len(page))] |= endBit(tx)
}

func endBit(tx message.SysFlag) byte {
	if tx == message.FlagCommit {
		return 1
	}
	return 2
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
	c.reportUntracked()
	return ctx.Err()
}

// reportUntracked reports open transactions that the table does not have.
func (c *transactionChecker) reportUntracked() {
	if c.unreadTable {
		return
	}
	for _, at := range slices.Sorted(maps.Keys(c.untracked)) {
		h := c.untracked[at]
		severity := c.log.stats.lagSeverity()
		if h.number < c.first || !h.group {
			severity = finding.Info // the table file has expired, or 3.1 skipped a message without a group
		}
		c.out.report(finding.Finding{
			Kind: finding.MissingState, Severity: severity, File: h.file, Offset: h.offset,
			Expected: fmt.Sprintf("record %d of the state table", h.number),
			Text:     fmt.Sprintf("the prepared message at %d is open and not in the state table", at),
		})
	}
}

func (c *transactionChecker) close() {
	c.table.Close()
	c.redo.stop()
}
