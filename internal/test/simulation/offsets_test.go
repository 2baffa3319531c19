package simulation

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

const (
	consumerGroup  = "billing"
	overtakenGroup = "overtaken" // see overtake
)

// retriedTopic returns the topic with which a retry topic is deleted.
func retriedTopic(retryTopic string) string {
	if topic, ok := strings.CutPrefix(retryTopic, names.RetryPrefix+overtakenGroup); ok {
		return topic[1:] // after the separator
	}
	return jobTopic
}

// offsets holds, for each queue, the group's offsets since the last save. A crash may bring back any of them. An absent
// offset is rocketstore.FromOldest, and an empty list allows any value.
type offsets map[queue][]move

// move is one change of an offset.
type move struct {
	offset int64
	batch  *batch // nil for a plain change
	needs  int64  // the physical offset that the log must reach, or 0
}

func (o offsets) set(q queue, offset int64) { o.add(q, move{offset: offset}) }

func (o offsets) add(q queue, m move) {
	if list, ok := o[q]; !ok || len(list) > 0 {
		o[q] = append(list, m)
	}
}

func (o offsets) saved() {
	for q, list := range o {
		o[q] = list[max(0, len(list)-1):]
	}
}

// doubtOffsets allows the offsets that a cut cannot know without a lost record. It cannot take back a lost trailer or deletion,
// nor return to a lost message.
func (m *model) doubtOffsets(lost *record) {
	for _, q := range distinctQueues {
		deletes := func(e entry) bool { return e.Kind == catalog.DeleteTopic && e.Name == q.topic }
		if q == queueOf(lost) || len(offsetsIn(lost, q)) > 0 || slices.ContainsFunc(entriesOf(lost), deletes) {
			m.offsets[q], m.unsure = nil, append(m.unsure, q)
			for _, b := range m.batches {
				b.unsure = append(b.unsure, q)
			}
		}
	}
}

// allowSetBack lets the group return to its last batch before a cut. Nobody can tell whose offsets a lost trailer had.
func (m *model) allowSetBack(at int64) {
	for _, q := range distinctQueues {
		last := rocketstore.FromOldest
		for _, r := range m.live() {
			for _, o := range offsetsIn(r, q) {
				if r.PhysicalOffset < at && o.Group == consumerGroup {
					last = o.Offset
				}
			}
		}
		if last >= 0 {
			m.offsets.set(q, last)
		}
	}
}

// offsetsIn returns the offsets that a record sets in a queue.
func offsetsIn(r *record, q queue) []batchlog.Offset {
	if !batchlog.IsTrailer(r) {
		return nil
	}
	return slices.DeleteFunc(must(batchlog.DecodeTrailer(r.Body)).Offsets, func(o batchlog.Offset) bool { return q != queue{o.Topic, o.QueueID} })
}

// undo moves the group back to where it was before the first batch that a cut takes. It stays if it was set further back since.
func (o offsets) undo(log []*record, at int64) {
	for q := range o {
		var after []move
		for _, offset := range o.possible(q) {
			for _, r := range slices.Backward(log) {
				if r.PhysicalOffset >= at {
					offset = offsetBefore(r, q, offset)
				}
			}
			after = append(after, move{offset: offset})
		}
		o[q] = after
	}
}

func offsetBefore(trailer *record, q queue, now int64) int64 {
	for _, set := range offsetsIn(trailer, q) {
		if set.Group == consumerGroup && (set.Offset < 0 || now >= 0 && (now == set.Offset || now >= set.Before)) {
			return set.Before
		}
	}
	return now
}

// interruptCut follows undo if Truncate has failed. uncut holds the earlier offsets, which only a whole log may still have.
// Otherwise the group has moved back for the cut, and the batches that stay in the log move it again.
func (m *model) interruptCut(at int64, uncut offsets) {
	for q, undone := range m.offsets {
		if len(undone) == 0 {
			continue
		}
		least, most := m.endAfterCut(q, at)
		var list []move
		for _, back := range undone {
			for end := min(least, back.offset); end <= min(most, back.offset); end++ {
				list = append(list, move{offset: end})
			}
		}
		m.offsets[q] = list
		for _, b := range m.batches {
			if b.last().PhysicalOffset < at {
				continue
			}
			for _, o := range offsetsIn(b.last(), q) { // a deletion names only the offsets that existed
				if o.Group == consumerGroup {
					m.offsets.add(q, move{offset: o.Offset, batch: b})
				}
			}
		}
		for _, offset := range uncut.possible(q) {
			m.offsets.add(q, move{offset: offset, needs: m.lastEndUpTo(m.end)})
		}
	}
}

// endAfterCut returns where a queue may end after a cut at a physical offset. The two differ by a gap.
func (m *model) endAfterCut(q queue, at int64) (least, most int64) {
	for _, r := range m.ends.numbered {
		if queueOf(r) == q && r.PhysicalOffset >= at {
			return least, r.QueueOffset
		} else if queueOf(r) == q {
			least = r.QueueOffset + 1
		}
	}
	return least, m.ends.given[q]
}

// cut forgets the offsets that need more of the log.
func (o offsets) cut(end int64) {
	for q, list := range o {
		o[q] = slices.DeleteFunc(list, func(m move) bool { return m.needs > end })
	}
}

// lower moves the group back to the ends of the queues.
func (o offsets) lower(s *rocketstore.Store) {
	for q, list := range o {
		info, _ := s.Queue(q.topic, q.id)
		for i := range list {
			list[i].offset = min(list[i].offset, info.Max)
		}
	}
}

// possible returns the offsets that the group may have. A batch counts if it is in the log, and then rules out earlier ones.
func (o offsets) possible(q queue) (list []int64) {
	for _, m := range o[q] {
		if m.batch == nil {
			list = append(list, m.offset)
		} else if m.batch.records != nil {
			list = []int64{m.offset}
		}
	}
	return list
}

// loaded checks the offsets of a store.
func (o offsets) loaded(s *rocketstore.Store) {
	for _, q := range distinctQueues {
		got := s.Cursor(q.topic, consumerGroup, q.id).Offset()
		if len(o[q]) > 0 && !slices.Contains(o.possible(q), got) {
			fail("the group's offset in %v is %d, want one of %v", q, got, o.possible(q))
		}
		o[q] = []move{{offset: got}}
	}
}

// consume reads some messages as a group, and commits them.
func (w *world) consume() {
	q, left := w.drawQueue(), w.rng.IntN(8)
	c := w.store.Cursor(q.topic, consumerGroup, q.id)
	from := c.Offset()
	want := slices.DeleteFunc(w.offered(q), func(r *record) bool { return r.QueueOffset < from })
	for r, err := range w.loopOf(c, min(left, len(want))) {
		if outside, ok := err.(*rocketstore.OffsetError); ok { //nolint:errorlint // the cursor yields it unwrapped
			if outside.Offset < outside.Min {
				w.passedGap(c, q, outside)
			}
			continue
		}
		left--
		if !w.ok("Cursor.Messages", err) || left < 0 || len(want) == 0 {
			break
		}
		if !sameMessage(&r, want[0]) {
			fail("the cursor at %d of %v yields #%d, want #%d", from, q, r.Flag, want[0].Flag)
		}
		want = want[1:]
		if w.ok("Commit", c.Commit(r)) {
			w.model.offsets.set(q, r.QueueOffset+1)
		}
	}
	if lag, err := c.Lag(w.ctx); w.ok("Lag", err) && w.healthy() && lag < int64(len(want)) {
		fail("the lag in %v is %d, but %d messages wait", q, lag, len(want))
	}
}

// loopOf returns a loop of a cursor that waits for nothing. The queue has at least n messages for it.
func (w *world) loopOf(c rocketstore.Cursor, n int) iter.Seq2[commitlog.Record, error] {
	if n == 0 || n%2 == 1 || !w.unharmed() {
		return c.Messages()
	}
	return func(yield func(commitlog.Record, error) bool) {
		ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
		defer cancel()
		for polled, err := range w.store.PollCursors(ctx, c) {
			if err == nil {
				n--
			}
			if !yield(polled.Record.Clone(), err) || n == 0 {
				return
			}
		}
	}
}

// passedGap checks that a loop has committed the gap that it reports.
func (w *world) passedGap(c rocketstore.Cursor, q queue, gap *rocketstore.OffsetError) {
	switch at := c.Offset(); {
	case at == gap.Min:
		w.model.offsets.set(q, at)
	case at != rocketstore.FromOldest && !w.model.compacts(q):
		fail("after the gap %q, the cursor is at %d", gap, at)
	}
}

// overtake lets an operator change a group while its reader holds a record. The reader's commit must not undo that.
func (w *world) overtake() {
	q := w.drawQueue()
	w.sync()
	if !w.unharmed() || w.opts.Retention.KeepUnconsumed { // after a fault the group would stay, and hold retention back
		return
	}
	c, g := w.store.Cursor(q.topic, overtakenGroup, q.id), w.store.ConsumerGroup(overtakenGroup)
	for r, err := range c.Messages() {
		if err != nil {
			continue // consume judges the errors
		}
		if w.oneIn(3) {
			err = g.Delete(w.ctx)
		} else {
			err = g.Reset(w.ctx, q.topic, pick(w, time.Time{}, time.UnixMilli(w.now()).Add(day)))
		}
		w.observe()
		if !w.ok("the change of a group", err) {
			return
		}
		want := c.Offset()
		if w.oneIn(2) {
			err = c.Commit(r)
		} else {
			b := w.store.NewBatch()
			b.SetOffset(q.topic, overtakenGroup, q.id, r.QueueOffset+1)
			_, err = b.Commit(w.stopping)
		}
		if w.ok("the late commit", err) && c.Offset() != want {
			fail("the late commit of #%d moves the group in %v from %d to %d", r.Flag, q, want, c.Offset())
		}
		break
	}
	w.okOrUnknown("Delete", overtakenGroup, g.Delete(w.ctx))
	w.observe()
}

// setOffset moves the group back, or removes its offsets.
func (w *world) setOffset() {
	q := w.drawQueue()
	at, ok := w.store.ConsumerOffset(q.topic, consumerGroup, q.id)
	if !ok {
		return
	}
	if w.oneIn(3) {
		w.store.ForgetConsumerOffsets(func(topic, group string) bool { return topic == q.topic && group == consumerGroup })
		for _, other := range distinctQueues {
			if other.topic == q.topic {
				w.model.offsets.set(other, rocketstore.FromOldest)
			}
		}
		return
	}
	at = w.rng.Int64N(at + 1)
	w.store.SetConsumerOffset(q.topic, consumerGroup, q.id, at)
	w.model.offsets.set(q, at)
	listed := slices.Contains((*assembly.Store)(w.store).ConsumerOffsets(), progress.Offset{Topic: q.topic, Group: consumerGroup, QueueID: q.id, Offset: at}) &&
		slices.Contains(w.store.ConsumerGroups(q.topic), consumerGroup) && slices.Contains((*assembly.Store)(w.store).ConsumedTopics(consumerGroup), q.topic)
	if !listed || (*assembly.Store)(w.store).GroupOffsets(q.topic, consumerGroup)[q.id] != at {
		fail("the offset %d in %v is not listed", at, q)
	}
}

func (w *world) saveOffsets() {
	if w.ok("SaveConsumerOffsets", w.store.SaveConsumerOffsets()) {
		w.model.offsets.saved()
	}
}

// saveTable adds a topic to a table that the caller owns.
func (w *world) saveTable() {
	table, name := w.ownTable(), "T"+string(rune('a'+w.rng.IntN(26)))
	if table == nil {
		return
	}
	table.Table.Set(name, &config.Topic{})
	if w.group == nil && w.ok("SaveTable", w.store.SaveTable(table)) {
		w.model.topics = append(w.model.topics, name)
	}
}

func (w *world) checkTable() {
	table := w.ownTable()
	if table == nil {
		return
	}
	for _, name := range w.model.topics {
		if _, ok := table.Table.Get(name); !ok {
			fail("the saved table has lost the topic %s", name)
		}
	}
}
