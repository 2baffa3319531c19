package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/mend"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// mender repairs what a reader in a group finds damaged. Records come from the other members, and units from the log.
// A nil mender, as in a lone store, does nothing.
type mender struct {
	*Store
	group mend.Group
}

// attach gives the group its access to the store.
func (m *mender) attach() {
	if m == nil {
		return
	}
	m.group.Attach(&mend.Store{Log: m.files(), Segments: m.log.Queue(), CheckUnits: func(l mend.Log, s mend.Span) (int64, error) {
		w := unitWalk{mender: m}
		next, err := l.Walk(s, w.visit, func(int64) bool { return false })
		return next, errors.Join(err, w.write())
	}})
}

func (m *mender) files() mend.Log { return mend.Log{FS: m.fsys, SegmentSize: m.log.SegmentSize()} }

func isDamage(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, mappedfile.ErrFault)
}

// notMended keeps only the text of its cause, so that no caller takes it for a deleted or lost message.
func notMended(where string, cause error) error {
	if cause == nil || errors.Is(cause, ErrNotMended) {
		return cause
	}
	return fmt.Errorf("%s: %w: %s", where, ErrNotMended, cause.Error())
}

// mendRecord asks the group for the record at a physical offset. Even after nil, the record may still be damaged.
func (m *mender) mendRecord(offset int64) error {
	if m == nil {
		return nil
	}
	if start, end := m.log.Bounds(); offset < start || offset >= end {
		return nil
	}
	l := m.files()
	return notMended(fmt.Sprintf("%s: offset %d", l.FileOf(offset), offset%l.SegmentSize), m.group.Mend(offset))
}

// readRecord is commitlog.Log.Read that mends a damaged record.
func (s *Store) readRecord(offset int64) (commitlog.Record, mappedfile.View, error) {
	r, v, err := s.log.Read(offset)
	if err == nil || s.mender == nil || !isDamage(err) {
		return r, v, err
	}
	pending := s.mender.mendRecord(offset)
	if r, v, err = s.log.Read(offset); isDamage(err) {
		err = cmp.Or(pending, err)
	}
	return r, v, err
}

// readExpected is readRecord for a caller that knows something about the record. That shows damage which no CRC covers.
// It may be the caller who is wrong, so the record is returned even if it stays unexpected.
func (s *Store) readExpected(offset int64, expected func(commitlog.Record) bool) (commitlog.Record, mappedfile.View, error) {
	r, v, err := s.readRecord(offset)
	if err != nil || s.mender == nil || expected(r) {
		return r, v, err
	}
	v.Release()
	_ = s.mender.mendRecord(offset)
	return s.readRecord(offset)
}

// mendedRecords is commitlog.Log.Records that mends damaged records.
func (s *Store) mendedRecords(from int64) iter.Seq2[*commitlog.Record, error] {
	if s.mender == nil {
		return s.log.Records(from)
	}
	return func(yield func(*commitlog.Record, error) bool) {
		for at, tried, pending := from, int64(-1), error(nil); ; tried, pending = at, s.mender.mendRecord(at) {
			err := s.mender.yieldSound(at, yield)
			if damage, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
				start, _ := mappedfile.ParseSegmentName(path.Base(damage.File))
				if at = start + damage.Offset; at != tried {
					continue
				}
				err = cmp.Or(pending, err)
			}
			if err != nil {
				yield(nil, err)
			}
			return
		}
	}
}

// yieldSound yields the records from a physical offset on, and returns the first error.
func (m *mender) yieldSound(at int64, yield func(*commitlog.Record, error) bool) error {
	dispatched, l := m.dispatch.offset.Load(), m.files()
	for r, err := range m.log.Records(at) {
		if err != nil {
			return err
		}
		if at = r.PhysicalOffset + int64(r.Size); !yield(r, nil) {
			return nil
		}
	}
	if at = max(at, l.StartOf(dispatched)); at >= dispatched {
		return nil
	}
	// In the last segment, the log takes a record with a damaged size for one that has not arrived completely.
	return &mappedfile.CorruptError{File: l.FileOf(at), Offset: at % l.SegmentSize, Err: commitlog.ErrSize}
}

// doubts reports whether a record that has passed checkUnit names another place. A lone store accepts that.
func (m *mender) doubts(q *consumequeue.Queue, at int64, r *commitlog.Record) bool {
	return m != nil && (r.QueueOffset != at || r.QueueID != q.ID()) && !strings.HasPrefix(q.Topic(), systopic.LightQueuePrefix)
}

// recordOf reads the record that a unit points to. In a group it first mends the record or the unit, and updates u.
func (s *Store) recordOf(q *consumequeue.Queue, at int64, u *consumequeue.Unit) (commitlog.Record, mappedfile.View, error) {
	r, v, err := s.readUnit(q, at, u)
	m := s.mender
	if m == nil || err == nil && !m.doubts(q, at, &r) {
		return r, v, err
	}
	if err != nil && !isDamage(err) && (!errors.Is(err, mappedfile.ErrOutOfRange) || m.isDeleted(q, at, *u)) {
		return r, v, err
	}
	v.Release()
	pending := m.mendMessage(q, at)
	now, sound := m.soundUnit(q, at)
	if sound {
		*u = now
	} else if pending != nil {
		return commitlog.Record{}, mappedfile.View{}, pending
	}
	return s.readUnit(q, at, u)
}

// isDeleted reports whether retention, rather than damage, explains a unit that points before the log.
func (m *mender) isDeleted(q *consumequeue.Queue, at int64, u consumequeue.Unit) bool {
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
	if len(m.retention.mu) > 0 {
		return true // retention runs, and is about to raise the queue's minimum
	}
	first, _ := q.Bounds()
	return at < first
}

// soundUnit returns a unit, and reports whether it points to a sound record that belongs there.
func (m *mender) soundUnit(q *consumequeue.Queue, at int64) (consumequeue.Unit, bool) {
	u, err := q.Get(at)
	if err != nil || u.IsFiller() {
		return u, false
	}
	r, v, err := m.readUnit(q, at, &u)
	v.Release()
	return u, err == nil && !m.doubts(q, at, &r)
}

// mendMessage mends the record or the unit of a queue offset. It cannot always tell which of them is damaged.
func (m *mender) mendMessage(q *consumequeue.Queue, at int64) (pending error) {
	u, sound := m.soundUnit(q, at)
	if !sound && u.Valid() {
		pending = m.mendRecord(u.PhysicalOffset)
		_, sound = m.soundUnit(q, at)
	}
	h, err := m.log.Peek(u.PhysicalOffset)
	if right := err == nil && h.Size == u.Size && h.QueueOffset == at && h.QueueID == q.ID(); sound || right && m.isDamaged(u.PhysicalOffset) {
		return pending
	}
	return cmp.Or(m.mendUnits(q, at), pending)
}

func (m *mender) isDamaged(offset int64) bool {
	_, v, err := m.log.Read(offset)
	v.Release()
	return isDamage(err)
}

// mendUnits derives the units around a queue offset again, from the log between the nearest sound ones. At the end of
// the queue it appends those that are missing.
func (m *mender) mendUnits(q *consumequeue.Queue, at int64) (pending error) {
	first, end := q.Bounds()
	from, _ := m.log.Bounds()
	dispatched := m.dispatch.offset.Load()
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
	if _, logEnd := m.log.Bounds(); to >= dispatched { // units become visible before dispatch reports them
		to = logEnd
	}
	w, l := unitWalk{mender: m, only: q, appends: at >= end}, m.files()
	for ; from < to; from = l.StartOf(from) + l.SegmentSize {
		until := min(to, l.StartOf(from)+l.SegmentSize)
		_, err := l.Walk(mend.Span{From: from, Until: until, End: until}, w.visit, func(offset int64) bool {
			if pending == nil {
				pending = m.mendRecord(offset)
			}
			return pending == nil
		})
		if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
			err = nil
		}
		if err = errors.Join(err, w.write()); err != nil {
			return notMended(fmt.Sprintf("%s: unit %d", q.Dir(), at), err)
		}
	}
	return pending
}

// mendMin lowers the minimum of a queue if a damaged unit has misled the search for it. The queue may be nil.
func (m *mender) mendMin(q *consumequeue.Queue) error {
	if m == nil {
		return nil
	}
	first, _ := bounds(q)
	if first == 0 {
		return nil
	}
	u, err := q.Peek(first - 1)
	if err != nil || u.IsFiller() {
		return nil
	}
	start, _ := m.log.Bounds()
	if before, err := q.Peek(first - 2); u.Valid() && (err != nil || before.IsFiller() || before.PhysicalOffset < start) {
		return nil
	}
	return m.mendUnits(q, first-1)
}

// mendBounds finds damage that has made queues shorter. next holds the group's next queue offsets.
func (m *mender) mendBounds(next map[string]map[int32]int64) {
	if m == nil {
		return
	}
	for q := range m.queues.All() {
		err := m.mendMin(q)
		want := next[q.Topic()][q.ID()]
		if _, end := q.Bounds(); end < want && len(q.Segments()) > 0 && !m.endsIdle(q, want) {
			err = errors.Join(err, m.mendUnits(q, end))
		}
		if err != nil {
			m.opts.Logger.Error("a queue lacks units", "topic", q.Topic(), "queue", q.ID(), "err", err)
		}
	}
}

// endsIdle reports whether a queue is known to continue at an offset that its files do not show.
func (m *mender) endsIdle(q *consumequeue.Queue, next int64) bool {
	m.retention.mu.Lock()
	defer m.retention.mu.Unlock()
	first, end := q.Bounds()
	return first == end && m.retention.idle[config.IdleKey(q.Topic(), q.ID())] == next
}

// mendDelayed mends a delayed message that looks due, and returns its unit. Damage may have changed its delivery time or
// its destination, which no CRC covers.
func (m *mender) mendDelayed(q *consumequeue.Queue, at int64, u consumequeue.Unit) (consumequeue.Unit, error) {
	r, v, err := m.recordOf(q, at, &u)
	if err != nil {
		return u, err
	}
	_, _, routed := realQueue(message.Properties(r.Properties))
	var x derive.Derived
	m.deriver.Derive(&r, &x)
	v.Release()
	if !routed {
		return u, m.mendRecord(u.PhysicalOffset)
	}
	if m.sameUnit(q, u, x.Unit) {
		return u, nil
	}
	_ = m.mendRecord(u.PhysicalOffset) // without peers, the record counts
	if err := m.mendUnits(q, at); err != nil {
		return u, err
	}
	return q.Get(at)
}

func (m *mender) sameUnit(q *consumequeue.Queue, have, want consumequeue.Unit) bool {
	return have == want || m.deriver.SameUnit(have, want, q, &derive.Extensions{FS: m.fsys})
}

// unitWalk compares the queues with records of the log.
type unitWalk struct {
	*mender
	only    *consumequeue.Queue // nil: all queues
	appends bool                // even an empty queue gets the units after its end
	wrong   map[*consumequeue.Queue][]derive.Placement
}

// visit notes the units of a record that differ. A unit stays if its own record claims the offset too.
func (w *unitWalk) visit(r *commitlog.Record) {
	_ = w.deriver.Units(r, func(p derive.Placement) error {
		q := w.queues.LookupBytes(p.Topic, p.QueueID)
		if q == nil || w.only != nil && q != w.only {
			return nil
		}
		dispatched := w.dispatch.offset.Load()
		first, end := q.Bounds()
		have, err := q.Get(p.QueueOffset)
		missing := p.QueueOffset >= end && r.PhysicalOffset < dispatched && (w.appends || first < end)
		if err != nil && !missing || have.IsFiller() && p.QueueOffset < first || w.sameUnit(q, have, p.Unit) {
			return nil
		}
		if _, sound := w.soundUnit(q, p.QueueOffset); sound && have.PhysicalOffset != p.Unit.PhysicalOffset {
			return nil
		}
		if oldest, sound := w.soundUnit(q, first); sound && p.QueueOffset > first && oldest.PhysicalOffset > r.PhysicalOffset {
			return nil // the record belongs to a deleted topic of the same name
		}
		if w.wrong == nil {
			w.wrong = map[*consumequeue.Queue][]derive.Placement{}
		}
		w.wrong[q] = append(w.wrong[q], derive.Placement{QueueOffset: p.QueueOffset, Unit: p.Unit})
		return nil
	})
}

// write corrects the noted units.
func (w *unitWalk) write() error {
	defer clear(w.wrong)
	for q, list := range w.wrong {
		if err := w.dispatch.runJob(context.Background(), func() error { return w.setUnits(q, list) }); err != nil {
			return err
		}
		w.opts.Logger.Warn("damaged units mended from the log", "topic", q.Topic(), "queue", q.ID(), "from", list[0].QueueOffset, "units", len(list))
		w.group.MendedUnits(len(list))
	}
	return nil
}

// setUnits runs in the dispatch goroutine.
func (m *mender) setUnits(q *consumequeue.Queue, list []derive.Placement) error {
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
