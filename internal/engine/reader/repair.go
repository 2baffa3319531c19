package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Repairs is what a [Reader] needs for repairs.
type Repairs struct {
	// BrokerGroup has the other copies of the log.
	BrokerGroup peerrepair.BrokerGroup
	// RunTask runs a task in the goroutine that may change queues.
	RunTask func(ctx context.Context, task func() error) error
	// Deleting reports whether retention is at work.
	Deleting func() bool
	Logger   *slog.Logger
}

// repairer repairs what a reader finds damaged. Records come from the other copies, and units from the log.
type repairer struct {
	*Reader
	Repairs
}

// RepairFrom turns repairs on, and gives the group its access to the store. Call it before the first read.
func (rd *Reader) RepairFrom(with Repairs) {
	m := &repairer{rd, with}
	rd.repairer = m
	m.BrokerGroup.Attach(&peerrepair.Store{Log: m.files(), Segments: m.log.Queue(), CheckUnits: func(l peerrepair.Log, s peerrepair.Span) (int64, error) {
		w := unitWalk{repairer: m}
		next, err := l.Walk(s, w.visit, func(int64) bool { return false })
		return next, errors.Join(err, w.write()) // the units found before a failure are right
	}})
}

// CanRepair reports whether reads repair damage.
func (rd *Reader) CanRepair() bool { return rd.repairer != nil }

// Doubts reports whether a record that has passed CheckUnit names another place. A reader that cannot repair accepts that.
func (rd *Reader) Doubts(q *consumequeue.Queue, at int64, r *commitlog.Record) bool {
	if !rd.CanRepair() {
		return false
	}
	elsewhere := r.QueueOffset != at || r.QueueID != q.ID()
	return elsewhere && !strings.HasPrefix(q.Topic(), names.LightQueuePrefix)
}

func (m *repairer) files() peerrepair.Log {
	return peerrepair.Log{FS: m.fsys, SegmentSize: m.log.SegmentSize()}
}

func isDamage(err error) bool {
	return errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, mappedfile.ErrFault)
}

// notRepaired keeps only the text of its cause, so that no caller takes it for a deleted or lost message.
func notRepaired(where string, cause error) error {
	if cause == nil || errors.Is(cause, ErrNotMended) {
		return cause
	}
	return fmt.Errorf("%s: %w: %s", where, ErrNotMended, cause.Error())
}

// repairRecord asks the group for the record at a physical offset. Even after nil, the record may still be damaged.
func (m *repairer) repairRecord(offset int64) error {
	if start, end := m.log.Bounds(); offset < start || offset >= end {
		return nil
	}
	l := m.files()
	return notRepaired(fmt.Sprintf("%s: offset %d", l.FileOf(offset), offset%l.SegmentSize), m.BrokerGroup.Repair(offset))
}

// yieldSound yields the records from a physical offset on, and returns the first error.
func (m *repairer) yieldSound(at int64, yield func(*commitlog.Record, error) bool) error {
	dispatched, l := m.Dispatched(), m.files()
	for r, err := range m.log.Records(at) {
		if err != nil {
			return err
		}
		at = r.PhysicalOffset + int64(r.Size)
		if !yield(r, nil) {
			return nil
		}
	}
	if at = max(at, l.StartOf(dispatched)); at >= dispatched {
		return nil
	}
	// In the last segment, the log takes a record with a damaged size for one that has not arrived completely.
	return &mappedfile.CorruptError{File: l.FileOf(at), Offset: at % l.SegmentSize, Err: commitlog.ErrSize}
}

// isDeleted reports whether retention, rather than damage, explains a unit that points before the log.
func (m *repairer) isDeleted(q *consumequeue.Queue, at int64, u consumequeue.Unit) bool {
	start, _ := m.log.Bounds()
	if first, _ := q.Bounds(); at < first {
		return true
	}
	if _, sound := m.soundUnit(q, at-1); sound {
		return false
	}
	if next, err := q.Get(at + 1); err == nil && u.End() <= next.PhysicalOffset && next.PhysicalOffset < start {
		return true
	}
	if m.Deleting() {
		return true // retention runs, and is about to raise the queue's minimum
	}
	first, _ := q.Bounds()
	return at < first
}

// soundUnit returns a unit, and reports whether it points to a sound record that belongs there.
func (m *repairer) soundUnit(q *consumequeue.Queue, at int64) (consumequeue.Unit, bool) {
	u, err := q.Get(at)
	if err != nil || u.IsFiller() {
		return u, false
	}
	r, v, err := m.ReadUnit(q, at, &u)
	v.Release()
	return u, err == nil && !m.Doubts(q, at, &r)
}

// repairMessage repairs the record or the unit of a queue offset. It cannot always tell which of them is damaged.
func (m *repairer) repairMessage(q *consumequeue.Queue, at int64) (pending error) {
	u, sound := m.soundUnit(q, at)
	if !sound && u.Valid() {
		pending = m.repairRecord(u.PhysicalOffset)
		_, sound = m.soundUnit(q, at)
	}
	if sound {
		return pending
	}
	h, err := m.log.Peek(u.PhysicalOffset)
	unitIsRight := err == nil && h.Size == u.Size && h.QueueOffset == at && h.QueueID == q.ID()
	if unitIsRight && m.isDamaged(u.PhysicalOffset) {
		return pending
	}
	return cmp.Or(m.repairUnits(q, at), pending)
}

func (m *repairer) isDamaged(offset int64) bool {
	_, v, err := m.log.ReadCopy(offset)
	v.Release()
	return isDamage(err)
}

// repairUnits derives the units around a queue offset again, from the log between the nearest sound ones. At the end of
// the queue it appends those that are missing.
func (m *repairer) repairUnits(q *consumequeue.Queue, at int64) (pending error) {
	first, end := q.Bounds()
	from, _ := m.log.Bounds()
	dispatched := m.Dispatched()
	to := dispatched
	for i := at - 1; i >= first; i-- {
		if u, sound := m.soundUnit(q, i); sound {
			from = u.PhysicalOffset // its tags code may be damaged too
			break
		}
	}
	for i := at + 1; i < end; i++ {
		if u, sound := m.soundUnit(q, i); sound {
			to = u.PhysicalOffset
			break
		}
	}
	_, logEnd := m.log.Bounds()
	if to >= dispatched { // units become visible before dispatch reports them
		to = logEnd
	}
	w, l := unitWalk{repairer: m, only: q, appends: at >= end}, m.files()
	for ; from < to; from = l.StartOf(from) + l.SegmentSize {
		until := min(to, l.StartOf(from)+l.SegmentSize)
		_, err := l.Walk(peerrepair.Span{From: from, Until: until, End: until}, w.visit, func(offset int64) bool {
			if pending == nil {
				pending = m.repairRecord(offset)
			}
			return pending == nil
		})
		if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
			err = nil
		}
		if err = errors.Join(err, w.write()); err != nil { // the units found before a failure are right
			return notRepaired(fmt.Sprintf("%s: unit %d", q.Dir(), at), err)
		}
	}
	return pending
}

// RepairMin lowers the minimum of a queue if a damaged unit has misled the search for it. The queue may be nil.
func (rd *Reader) RepairMin(q *consumequeue.Queue) error {
	m := rd.repairer
	if m == nil || q == nil {
		return nil
	}
	first, _ := q.Bounds()
	if first == 0 {
		return nil
	}
	u, err := q.Peek(first - 1)
	if err != nil || u.IsFiller() {
		return nil
	}
	start, _ := m.log.Bounds()
	before, err := q.Peek(first - 2)
	followsLiveUnit := err == nil && !before.IsFiller() && before.PhysicalOffset >= start
	if u.Valid() && !followsLiveUnit {
		return nil
	}
	return m.repairUnits(q, first-1)
}

// RepairBounds finds damage that has made queues shorter. next holds the group's next queue offsets.
// hasSavedEnd reports whether a queue is known to continue at an offset that its files do not show.
// It returns the queues that may still lack units.
func (rd *Reader) RepairBounds(next map[string]map[int32]int64, hasSavedEnd func(q *consumequeue.Queue, next int64) bool) (short []*consumequeue.Queue) {
	m := rd.repairer
	if m == nil {
		return nil
	}
	for q := range m.queues.All() {
		err := m.RepairMin(q)
		want := next[q.Topic()][q.ID()]
		if _, end := q.Bounds(); end < want && len(q.Segments()) > 0 && !hasSavedEnd(q, want) {
			err = errors.Join(err, m.repairUnits(q, end)) // the end does not depend on the minimum
		}
		if err != nil {
			m.Logger.Error("a queue lacks units", "topic", q.Topic(), "queue", q.ID(), "err", err)
			short = append(short, q)
		}
	}
	return short
}

// RepairDelayed repairs a delayed message that looks due, and returns its unit. Damage may have changed its delivery time or
// its destination, which only a seal would cover.
func (rd *Reader) RepairDelayed(q *consumequeue.Queue, at int64, u consumequeue.Unit) (consumequeue.Unit, error) {
	m := rd.repairer
	if m == nil {
		return u, nil
	}
	r, v, err := m.RecordOf(q, at, &u)
	if err != nil {
		return u, err
	}
	_, _, routed := derive.RealQueue(message.Properties(r.Properties))
	var x derive.Derived
	m.deriver.Derive(&r, &x)
	v.Release()
	if !routed {
		return u, m.repairRecord(u.PhysicalOffset)
	}
	if m.sameUnit(q, u, x.Unit) {
		return u, nil
	}
	_ = m.repairRecord(u.PhysicalOffset) // without peers, the record counts
	if err := m.repairUnits(q, at); err != nil {
		return u, err
	}
	return q.Get(at)
}

func (m *repairer) sameUnit(q *consumequeue.Queue, have, want consumequeue.Unit) bool {
	return have == want || m.deriver.SameUnit(have, want, q, &derive.Extensions{FS: m.fsys})
}

// unitWalk compares the queues with records of the log.
type unitWalk struct {
	*repairer
	only    *consumequeue.Queue // nil: all queues
	appends bool                // even an empty queue gets the units after its end
	deleted *derive.Deletions   // nil until a unit differs
	wrong   map[*consumequeue.Queue][]derive.Placement
	filled  [][2]int64 // physical offsets of the runs of filler records
}

// visit records the units of a record that differ. A unit stays if its own record claims the offset too.
func (w *unitWalk) visit(r *commitlog.Record) {
	if derive.StandsForLoss(r) {
		if n := len(w.filled); n == 0 || w.filled[n-1][1] != r.PhysicalOffset {
			w.filled = append(w.filled, [2]int64{r.PhysicalOffset})
		}
		w.filled[len(w.filled)-1][1] = r.PhysicalOffset + int64(r.Size)
	}
	_ = w.deriver.Units(r, func(p derive.Placement) error {
		q := w.queues.LookupBytes(p.Topic, p.QueueID)
		otherQueue := w.only != nil && q != w.only
		if q == nil || otherQueue || derive.IsForeignClaim(r, &p) {
			return nil
		}
		dispatched := w.Dispatched()
		first, end := q.Bounds()
		have, err := q.Get(p.QueueOffset)
		mayAppend := w.appends || first < end
		missing := p.QueueOffset >= end && r.PhysicalOffset < dispatched && mayAppend
		unreadable := err != nil && !missing
		leadingFiller := have.IsFiller() && p.QueueOffset < first
		if unreadable || leadingFiller || w.sameUnit(q, have, p.Unit) {
			return nil
		}
		if _, sound := w.soundUnit(q, p.QueueOffset); sound && have.PhysicalOffset != p.Unit.PhysicalOffset {
			return nil
		}
		if oldest, sound := w.soundUnit(q, first); sound && p.QueueOffset > first && oldest.PhysicalOffset > r.PhysicalOffset {
			return nil // the record belongs to a deleted topic of the same name
		}
		if w.deleted == nil {
			w.deleted, _ = derive.LoadDeletions(w.fsys) // opening has reported damage
		}
		if w.deleted.Has(r) && q.Topic() == string(r.Topic) {
			return nil
		}
		if w.wrong == nil {
			w.wrong = map[*consumequeue.Queue][]derive.Placement{}
		}
		w.wrong[q] = append(w.wrong[q], derive.Placement{QueueOffset: p.QueueOffset, Unit: p.Unit})
		return nil
	})
}

// write corrects the units that visit has recorded.
func (w *unitWalk) write() error {
	defer clear(w.wrong)
	for q, list := range w.wrong {
		if err := w.RunTask(context.Background(), func() error { return w.setUnits(q, list) }); err != nil {
			return err
		}
		w.Logger.Warn("damaged units mended from the log", "topic", q.Topic(), "queue", q.ID(), "from", list[0].QueueOffset, "units", len(list))
		w.BrokerGroup.RepairedUnits(len(list))
	}
	for ; len(w.filled) > 0; w.filled = w.filled[1:] {
		for q := range w.queues.All() {
			if err := w.dropUnits(q, w.filled[0][0], w.filled[0][1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropUnits leaves a gap for the messages that filler records have replaced, between two physical offsets.
func (m *repairer) dropUnits(q *consumequeue.Queue, from, to int64) error {
	lost := func(_ int64, u consumequeue.Unit) bool { return from <= u.PhysicalOffset && u.End() <= to }
	return EachUnitWithin(q, from, to, func(at int64, u consumequeue.Unit) error {
		if !lost(at, u) {
			return nil
		}
		m.Logger.Error("a queue has lost messages of which no member had a sound copy", "topic", q.Topic(), "queue", q.ID(), "from", at)
		return m.RunTask(context.Background(), func() error { return m.deriver.MendGaps(q, at, at, lost) })
	})
}

// setUnits runs in the dispatch goroutine.
func (m *repairer) setUnits(q *consumequeue.Queue, list []derive.Placement) error {
	for _, p := range list {
		set := q.Set
		if _, end := q.Bounds(); p.QueueOffset == end {
			set = q.Append
		}
		if err := set(p.QueueOffset, p.Unit); err != nil && !errors.Is(err, mappedfile.ErrOutOfRange) {
			return err
		}
	}
	start, _ := m.log.Bounds()
	return q.SetMin(start)
}
