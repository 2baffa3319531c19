package recovery

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Transactions holds the transaction files of 3.1: the state table and the redo log from which it is rebuilt.
type Transactions struct {
	States *txstate.Table
	Redo   *redolog.Log
}

// planTransactions decides where the redo log is cut and whether the state table is rebuilt.
func (p *indexPlanner) planTransactions() error {
	if p.Tx == nil {
		return nil
	}
	p.warnOfLostPrepared()
	_, end := p.Tx.Redo.Bounds()
	c := p.w.redo
	p.d.redoCut, p.d.redoLacks, p.d.redoUnits = c.good, c.missing >= 0, c.lacking
	stale := c.good < end || c.missing >= 0
	onlyBehindAfterCrash := p.Unclean && c.good >= end
	if stale && !onlyBehindAfterCrash {
		text := fmt.Sprintf("the unit of the record at %d is missing; what follows is rebuilt from the log", c.missing)
		if c.good < end {
			text = rangeWithVerb("unit", c.good, end-1, "is", "are") + " cut and rebuilt from the log"
		}
		p.d.warn(Warning{Kind: kinds.StaleRedo, File: redolog.Dir, Offset: c.good * redolog.UnitSize, Text: text})
	}
	if p.Unclean || stale {
		p.d.rebuildStates = true
		return nil
	}
	why, err := p.stateTableMismatch()
	if why != "" {
		p.d.rebuildStates = true
		p.d.warn(Warning{Kind: kinds.StateTable, File: txstate.Dir, Text: why})
	}
	return err
}

// warnOfLostPrepared reports the open transactions whose messages lie in damage that is skipped or cut. No queue lists them.
func (p *indexPlanner) warnOfLostPrepared() {
	cut := slices.ContainsFunc(p.d.Warnings, func(w Warning) bool { return w.Kind == kinds.Cut })
	if !cut && len(p.d.damaged) == 0 {
		return
	}
	first, _ := p.Tx.States.Bounds()
	for e, err := range p.Tx.States.Records(first) {
		if err != nil || e.State != txstate.Prepared {
			continue
		}
		if isCut := cut && e.CommitOffset >= p.w.end; isCut || p.d.inDamage(e.CommitOffset) {
			p.d.warn(Warning{
				Kind: kinds.Lost, File: txstate.Dir, Offset: e.Number * txstate.RecordSize, From: e.CommitOffset, To: e.CommitOffset + int64(e.Size),
				Text: fmt.Sprintf("the prepared message at %d, whose transaction was open", e.CommitOffset),
			})
		}
	}
}

// stateTableMismatch returns the first difference between the state table and the redo log or the messages, or "". It reads
// the whole redo log and every walked prepared message.
func (p *indexPlanner) stateTableMismatch() (string, error) {
	set, err := p.Tx.Redo.OpenSet()
	if err != nil {
		return "", err
	}
	open := 0
	first, next := p.Tx.States.Bounds()
	for e, err := range p.Tx.States.Records(first) {
		if err != nil {
			// RocketMQ stops here and reuses the later numbers.
			return fmt.Sprintf("record %d cannot be right: %v", e.Number, err), nil
		}
		if e.State == txstate.Prepared || e.CommitOffset < p.d.Start {
			continue // checked below, not walked, or deleted with its segment
		}
		if why := p.recordMismatch(e); why != "" {
			return why, nil
		}
	}
	for e, err := range p.Tx.States.All(first) {
		if err != nil {
			return fmt.Sprintf("record %d cannot be read: %v", e.Number, err), nil
		}
		if _, err := p.Log.Peek(e.CommitOffset); errors.Is(err, mappedfile.ErrOutOfRange) && e.CommitOffset < p.w.end {
			continue // its segment was deleted, and maybe its unit of the redo log too
		}
		if !set.Has(e.CommitOffset) {
			return fmt.Sprintf("record %d is open, but the redo log knows no open transaction at %d", e.Number, e.CommitOffset), nil
		}
		if why := p.recordMismatch(e); why != "" {
			return why, nil
		}
		open++
	}
	for offset := range set.All() {
		if _, err := p.Log.Peek(offset); err == nil {
			open--
		}
	}
	if open != 0 {
		return fmt.Sprintf("it lacks %d open transactions", -open), nil
	}
	if p.w.redo.highest >= 0 && p.w.redo.highest+1 != next {
		return fmt.Sprintf("it ends at %d, the last prepared message has number %d", next, p.w.redo.highest), nil
	}
	return "", nil
}

// recordMismatch compares a record of the state table with its message, and returns the difference or "". An ended transaction may have
// another number, because it is found by offset. A filler has no group.
func (p *indexPlanner) recordMismatch(e txstate.Entry) string {
	r, v, err := p.Log.ReadCopy(e.CommitOffset)
	if err != nil {
		return fmt.Sprintf("record %d: %v", e.Number, err)
	}
	defer v.Release()
	want := derive.StateRecord(&r)
	want.State = e.State
	if e.GroupHash == 0 && e.State == txstate.RolledBack {
		want.GroupHash = 0
	}
	switch {
	case r.SysFlag.Transaction() != message.FlagPrepared:
		return fmt.Sprintf("record %d points to a message at %d that is not a prepared one", e.Number, e.CommitOffset)
	case e.State == txstate.Prepared && r.QueueOffset != e.Number:
		return fmt.Sprintf("record %d holds the message at %d, which has number %d: the table was renumbered", e.Number, e.CommitOffset, r.QueueOffset)
	case want != e.Record:
		return fmt.Sprintf("record %d does not fit its message at %d", e.Number, e.CommitOffset)
	}
	return ""
}

// redoCheck compares the transaction events of a walk with the units of the redo log.
type redoCheck struct {
	next    func() (redolog.Entry, error, bool)
	stop    func()
	unit    redolog.Entry
	have    bool  // unit holds the next one to compare
	end     bool  // the redo log is at its end
	good    int64 // index after the last unit that matches or precedes the walk
	missing int64 // physical offset of the first record that the redo log lacks, -1 none
	collect bool  // fill lacking with the units that the replay will add
	lacking []redolog.Unit
	highest int64 // highest number of a prepared message, or -1
	gaps    []Gap // units that point into these gaps stay valid
	wrong   int64 // index of the first wrong or misplaced unit before the walk, or -1
}

// newRedoCheck starts a comparison at physical offset from. Earlier units are compared with the headers of their
// records.
func newRedoCheck(l *redolog.Log, log Records, from int64, gaps []Gap) *redoCheck {
	first, _ := l.Bounds()
	c := &redoCheck{good: first, missing: -1, highest: -1, gaps: gaps, wrong: -1}
	c.next, c.stop = iter.Pull2(l.Replay(first))
	for last := int64(-1); c.peek() && c.unit.PhysicalOffset < from; c.accept() {
		if c.wrong < 0 {
			inOrder := c.unit.Index == c.good && c.unit.PhysicalOffset > last
			if !inOrder || !matchesRecord(log, c.unit.Unit) {
				c.wrong = c.unit.Index
			}
		}
		last = c.unit.PhysicalOffset
	}
	return c
}

// matchesRecord reports whether a unit matches the header of its record, or the record is gone.
func matchesRecord(log Records, u redolog.Unit) bool {
	h, err := log.Peek(u.PhysicalOffset)
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return u.PhysicalOffset >= 0 // its segment was deleted, or lies in a gap
	}
	want, ok := derive.Event(&commitlog.Record{
		PhysicalOffset: u.PhysicalOffset, Size: h.Size, SysFlag: h.SysFlag, PreparedTransactionOffset: h.PreparedTransactionOffset,
	})
	return err == nil && ok && want == u
}

// peek loads the next unit into c.unit. An invalid unit ends the redo log.
func (c *redoCheck) peek() bool {
	if !c.have && !c.end {
		unit, err, ok := c.next()
		c.unit, c.have = unit, ok && err == nil
		c.end = !c.have
	}
	return c.have
}

func (c *redoCheck) accept() {
	c.good, c.have = c.unit.Index+1, false
}

// acceptGaps accepts units that point into log gaps before an offset. A transaction stays ended even if its end record
// is gone.
func (c *redoCheck) acceptGaps(before int64) {
	for c.peek() && c.unit.PhysicalOffset < before && inGap(c.gaps, c.unit.PhysicalOffset) {
		c.accept()
	}
}

// compare compares a record's event with the next unit. The first mismatch ends the redo log, so it lacks all later events too.
func (c *redoCheck) compare(u redolog.Unit) {
	c.acceptGaps(u.PhysicalOffset)
	if c.peek() && c.unit.Unit == u {
		c.accept()
		return
	}
	if c.missing < 0 {
		c.missing = u.PhysicalOffset
		c.end, c.have = true, false
	}
	if c.collect {
		c.lacking = append(c.lacking, u)
	}
}

// redoNeeds returns why the redo log must be rebuilt from the whole log, or "".
func (p *indexPlanner) redoNeeds() string {
	if p.Tx == nil {
		return ""
	}
	first, _ := p.Tx.Redo.Bounds()
	switch {
	case p.Hint != nil && p.w.redo.good < p.Hint.RedoEnd:
		return fmt.Sprintf("the redo log has %d good units, %d were durable at our last checkpoint", p.w.redo.good, p.Hint.RedoEnd)
	case p.w.redo.wrong >= 0:
		return fmt.Sprintf("unit %d of the redo log does not match its record, or the one before it is missing", p.w.redo.wrong)
	case first > 0:
		// Retention deletes a redo file only when all of its records are gone.
		for e, err := range p.Tx.Redo.Replay(first) {
			if err == nil && e.PhysicalOffset > p.d.LogStart {
				return fmt.Sprintf("the first file of the redo log begins with the record at %d, and the log has earlier ones", e.PhysicalOffset)
			}
			break
		}
	}
	return ""
}

// predictWarnings adds the warnings that a rebuild of the state table will give.
func (p *indexPlanner) predictWarnings(ctx context.Context) error {
	if p.Tx == nil || !p.d.rebuildStates {
		return nil
	}
	first, end := p.Tx.Redo.Bounds()
	rows, err := foldRedo(ctx, p.Log, p.plannedEvents(p.d, first), int(end-first), p.d.warn)
	assignNumbers(rows, p.Tx.States.SegmentSize(), p.d.warn)
	return err
}

// plannedEvents yields the units that the redo log will hold after the replay.
func (p *Parts) plannedEvents(d *Decision, first int64) iter.Seq2[redolog.Entry, error] {
	return func(yield func(redolog.Entry, error) bool) {
		for e, err := range p.Tx.Redo.Replay(first) {
			if e.Index >= d.redoCut || errors.Is(err, mappedfile.ErrCorrupt) {
				break
			}
			if !yield(e, err) {
				return
			}
		}
		for i, u := range d.redoUnits {
			if !yield(redolog.Entry{Index: d.redoCut + int64(i), Unit: u}, nil) {
				return
			}
		}
	}
}

// warnOfOtherEngine warns about the open transactions that the store's engine does not see.
func (p *indexPlanner) warnOfOtherEngine() {
	if p.Tx != nil {
		p.warnOfHalves()
		return
	}
	if open := p.openPrepared(); len(open) > 0 {
		first := slices.Min(slices.Collect(maps.Keys(open)))
		file, at := p.placeOf(first)
		p.d.warn(Warning{Kind: kinds.OtherEngine, File: file, Offset: at, Text: fmt.Sprintf(
			"the log has %s of a state table, but this store uses half messages and never asks their producers; %s lists them",
			countOf(int64(len(open)), "open transaction", "open transactions"), remedy.Run("pending").TextFor(remedy.Store{}))})
	}
}

// openPrepared returns the physical offsets of the walked prepared records that no later record ends.
func (p *indexPlanner) openPrepared() map[int64]bool {
	open := map[int64]bool{}
	if len(p.w.prepared) == 0 {
		return open
	}
	_ = p.eachRecord(p.w.prepared[0], p.d.LogEnd, func(r *commitlog.Record) error { // the replay reports a failure
		u, ok := derive.Event(r)
		if ok && u.TagsCode == redolog.Prepared {
			open[u.PhysicalOffset] = true
		} else if ok {
			delete(open, u.TagsCode)
		}
		return nil
	})
	return open
}

// warnOfHalves warns about the half messages that no check has passed, in a store with a state table.
func (p *indexPlanner) warnOfHalves() {
	sp := p.w.queues[names.Queue{Topic: names.HalfTopic}]
	if sp == nil {
		return
	}
	if open := sp.last + 1 - max(sp.first, p.Derive.ReadTo[names.HalfTopic][0]); open > 0 {
		p.d.warn(Warning{Kind: kinds.OtherEngine, File: path.Join(QueueDir, names.HalfTopic), Text: fmt.Sprintf(
			"%s may be open, but this store uses a state table and never asks their producers; %s lists the open ones",
			countOf(open, "half message", "half messages"), remedy.Run("pending").TextFor(remedy.Store{}))})
	}
}
