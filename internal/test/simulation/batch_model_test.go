package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
)

// batchGroup is a group that only batches move. So the log alone decides its offsets.
const batchGroup = "mover"

// batch is an atomic batch that was given to the store, or one that it has written for timers, jobs or the catalog.
type batch struct {
	messages []*sent
	offsets  []batchlog.Offset
	ids      []string
	values   []entry
	ifEnd    *place // or nil
	job      lease  // that it finishes, or nil
	tight    bool   // the store may refuse it as illegal

	began  time.Time     // world.forward before its commit
	logEnd int64         // at that time
	skew   int64         // of the clock at that time
	window time.Duration // the shortest DedupWindow since then

	records []*record // from its head on; nil while the log lacks it
	unsure  []queue   // where a repair may have changed its offsets
	excused bool      // damage or force has taken its ids
}

func (b *batch) hasTrailer() bool { return len(b.offsets)+len(b.ids) > 0 }
func (b *batch) last() *record    { return b.records[len(b.records)-1] }

func (b *batch) String() string {
	text := fmt.Sprintf("batch of %v, offsets %v, ids %q, end %v, %q", b.messages, b.offsets, b.ids, b.ifEnd, b.values)
	return strings.ReplaceAll(text, "xxx", "") // shortens the long topic
}

// matches reports whether the records after a head are exactly those of the batch.
func (b *batch) matches(records []*record) bool {
	if !slices.Equal(entriesOf(records...), b.values) {
		return false
	}
	records = slices.DeleteFunc(slices.Clone(records), catalog.Is)
	if b.job != nil || b.hasNames() {
		records = slices.DeleteFunc(records, isJobRecord)
	}
	if b.hasNames() { // it may replace a scheduled job
		records = slices.DeleteFunc(records, func(r *record) bool { return isDoneList(r) || isTimer(r) && r.Flag == 0 })
	}
	if b.hasTrailer() && len(records) > 0 {
		last := records[len(records)-1]
		trailer, err := batchlog.DecodeTrailer(last.Body)
		for i := range trailer.Offsets {
			trailer.Offsets[i].Before = 0
		}
		if !batchlog.IsTrailer(last) || err != nil || !slices.Equal(trailer.IDs, b.ids) || !slices.Equal(trailer.Offsets, b.offsets) {
			return false
		}
		records = records[:len(records)-1]
	}
	return slices.EqualFunc(records, b.messages, func(r *record, m *sent) bool { return r.Flag == m.Flag })
}

// acceptBatch checks the batch at the start of some new records. It reports whether the log holds all of it.
func (m *model) acceptBatch(records []*record) bool {
	span, _ := batchlog.Begin(records[0])
	whole := len(records) > span.Records
	records = records[:min(len(records), span.Records+1)]
	for _, r := range records[1:] {
		own := batchlog.IsTrailer(r) || isTimer(r) || isDoneList(r) || isJobRecord(r) || catalog.Is(r)
		if s := m.sent[r.Flag]; r.StoreTimestamp != span.StoreTime || !own && (s == nil || s.batch == nil && s.kind != timed) {
			fail("the record at %d interrupts the batch at %d", r.PhysicalOffset, span.Start)
		}
	}
	if !whole {
		return false
	}
	i := slices.IndexFunc(m.pending, func(b *batch) bool { return b.matches(records[1:]) })
	if b := m.runBatch(records[1:]); b != nil {
		i, m.pending = len(m.pending), append(m.pending, b)
	}
	if i < 0 && (isDoneList(records[len(records)-1]) || onlyBeginsSegment(records)) || !slices.ContainsFunc(records[1:], func(r *record) bool { return !isJobRecord(r) }) {
		i, m.pending = len(m.pending), append(m.pending, &batch{})
	}
	if b := catalogBatch(records[1:]); i < 0 && b != nil {
		i, m.pending = len(m.pending), append(m.pending, b)
	}
	if i < 0 {
		fail("the records %v are not a batch that the store has accepted", numbers(records))
	}
	m.acceptGroupChange(records)
	for k, r := range records {
		m.parts[r] = records[:k]
	}
	b := m.pending[i]
	b.records, m.pending, m.batches = records, slices.Delete(m.pending, i, i+1), append(m.batches, b)
	for _, o := range b.offsets {
		if o.Group == consumerGroup {
			m.offsets.add(queue{o.Topic, o.QueueID}, move{offset: o.Offset, batch: b})
		}
	}
	return true
}

// batchOf returns the stored batch that has a record, or nil.
func (m *model) batchOf(r *record) *batch {
	for _, b := range slices.Backward(m.batches) {
		if slices.Contains(b.records, r) {
			return b
		}
	}
	return nil
}

// partBefore returns the records of a batch that a cut at r would leave unfinished.
func (m *model) partBefore(r *record) []*record {
	part := m.parts[r]
	if slices.ContainsFunc(part, func(e *record) bool { return !slices.Contains(m.live(), e) }) {
		return nil // retention or damage has broken it already
	}
	return part
}

// cutBatches forgets the batches that reach past an offset.
func (m *model) cutBatches(end int64) {
	if i := slices.IndexFunc(m.log, func(r *record) bool { return r.PhysicalOffset >= end }); i >= 0 {
		if part := m.partBefore(m.log[i]); len(part) > 0 {
			fail("the log ends with a part of a batch: %v", numbers(part))
		}
	}
	for n := len(m.batches); n > 0 && endOf(m.batches[n-1].last()) > end; n-- {
		m.batches[n-1].records, m.batches = nil, m.batches[:n-1]
	}
}

// checkBatchOffsets checks that a store has the offsets of exactly the batches in its log.
func (m *model) checkBatchOffsets(s *rocketstore.Store) {
	for _, q := range distinctQueues {
		want, unsure := rocketstore.FromOldest, m.unsure
		for _, b := range m.batches {
			for _, o := range b.offsets {
				if o.Group == batchGroup && q == (queue{o.Topic, o.QueueID}) {
					want, unsure = o.Offset, b.unsure
				}
			}
		}
		if got := s.Cursor(q.topic, batchGroup, q.id).Offset(); got != want && !slices.Contains(unsure, q) {
			fail("the offset in %v is %d, but the batches in the log make it %d", q, got, want)
		}
	}
}

// remembers reports whether a store with the present window must and may know one of some ids. The answers differ after
// the clock has gone back, and after the store was allowed to delete the batch.
func (w *world) remembers(m *model, ids []string) (must, may bool) {
	return w.remembersFrom(m.start, m, ids)
}

// remembersFrom is remembers for a log that begins at a physical offset.
func (w *world) remembersFrom(start int64, m *model, ids []string) (must, may bool) {
	shares := func(b *batch) bool {
		return slices.ContainsFunc(b.ids, func(id string) bool { return slices.Contains(ids, id) })
	}
	young := false // an id is as young as those before it
	for _, b := range m.batches {
		window := w.window()
		age := w.now() - b.last().StoreTimestamp
		young = young || len(b.ids) > 0 && age < window.Milliseconds()
		if !shares(b) {
			continue
		}
		may = may || young || !believed(b.last(), w.now())
		if b.last().PhysicalOffset < start {
			window = min(window, b.window) // the batches of a snapshot do not know the windows of later openings
		} else if b.skew == w.skew.Load() && age < window.Milliseconds() { // whatever the clock has shown in between
			must = must || !b.excused
		}
		must = must || !b.excused && w.forward().Sub(b.began) < window
	}
	return must, may || slices.ContainsFunc(m.pending, shares)
}

// holdsIDs reports whether ids may keep retention from deleting a segment.
func (w *world) holdsIDs() bool { return slices.ContainsFunc(w.model.batches, w.mayKeepIDs) }
