package simulation

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

var batchIDs = []string{"a", "b", "c", "d", "e", "f", "a\x00", "\x01\x02\xff"}

func (w *world) window() time.Duration { return cmp.Or(w.opts.DedupWindow, 10*time.Minute) }

// drawBatch returns a batch without conditions. It may be empty, or longer than a segment.
func (w *world) drawBatch() *batch {
	b, long := &batch{began: w.forward(), skew: w.skew.Load(), window: w.window()}, w.oneIn(4)
	for range pick(w, 0, 1, 2, 3, 5, 8) {
		m := w.drawMessage(pick(w, plain, plain, plain, plain, delayed, timed))
		if long && w.opts.MaxMessageSize == 0 {
			m.Body, m.forged = []byte(w.drawText(int(w.shape.SegmentSize/2), func(s string) string { return s })), false
		}
		m.batch, b.messages, b.tight = b, append(b.messages, m), b.tight || m.tight || w.leavesNoRoom(m)
	}
	for range pick(w, 0, 1, 2, 4) {
		q := w.drawQueue()
		o := batchlog.Offset{Topic: q.topic, Group: pick(w, consumerGroup, batchGroup), QueueID: q.id}
		if records := w.model.queued()[q]; len(records) > 0 {
			o.Offset = pick(w, records...).QueueOffset + 1
		}
		b.offsets = append(b.offsets, o)
	}
	b.values = w.drawValues(pick(w, 0, 0, 0, 0, 0, 0, 0, 2))
	return b
}

// commit gives a batch to a store. Any goroutine may call it.
func (w *world) commit(s *rocketstore.Store, b *batch) ([]rocketstore.PutResult, error) {
	_, b.logEnd = s.Bounds()
	draft := s.NewBatch()
	for _, m := range b.messages {
		if n := m.naming; n != nil {
			n.inBatch = n.crew.local().PutIn(draft, m.Message, &n.PutOptions)
		} else {
			draft.Put(m.Message)
		}
	}
	for _, o := range b.offsets {
		draft.SetOffset(o.Topic, o.Group, o.QueueID, o.Offset)
	}
	for _, e := range b.values {
		if e.Kind == catalog.SetValue {
			draft.SetValue(e.Name, []byte(e.Value))
		} else {
			draft.DeleteValue(e.Name)
		}
	}
	for _, id := range b.ids {
		draft.IfNew(id)
	}
	if at := b.ifEnd; at != nil {
		draft.IfEnd(at.topic, at.id, at.offset)
	}
	if b.job != nil {
		b.job.AckIn(draft)
	}
	if b.job != nil || len(b.offsets) > 0 {
		return draft.Commit(w.stopping)
	}
	return draft.Commit(w.ctx)
}

// answeredBatch gives the model the answer to a commit. The caller judges the conditions.
func (w *world) answeredBatch(b *batch, results []rocketstore.PutResult, err error) {
	w.say("%v: %v", b, err)
	w.write.answered = true
	w.catchUp()
	if errors.Is(err, rocketstore.ErrDuplicate) && (len(b.ids) > 0 || b.hasNames()) || errors.Is(err, rocketstore.ErrConflict) && b.ifEnd != nil ||
		errors.Is(err, rocketstore.ErrMessageIllegal) && b.tight {
		return
	}
	if !w.ok("Batch.Commit", err) && results == nil && w.group == nil && w.disk.state().death == alive {
		return // nothing is stored
	}
	w.model.pending = append(w.model.pending, b)
	if err != nil {
		return
	}
	if len(results) != len(b.messages) {
		fail("a batch of %d messages has %d results", len(b.messages), len(results))
	}
	for i, m := range b.messages {
		m.waited = w.waitsForBatch(b)
		if n := m.naming; n != nil {
			n.id = n.inBatch
		}
		w.acknowledged(m.Flag, results[i], m.waited)
	}
}

func (w *world) waitsForBatch(b *batch) bool {
	return w.opts.Sync == rocketstore.SyncGroup && (b.hasTrailer() || b.values != nil) || slices.ContainsFunc(b.messages, w.waits)
}

// checkMarker checks that the offsets, ids and values of an acknowledged batch are as safe as a put.
func (w *world) checkMarker(b *batch) {
	w.settle()
	switch {
	case !b.hasTrailer() && b.values == nil:
	case b.records == nil && (w.waitsForBatch(b) || w.opts.Write != mappedfile.Staged):
		fail("the log lacks the acknowledged %v", b)
	case w.waitsForBatch(b):
		w.model.synced(endOf(b.last()))
	}
}

// commitBatch commits a batch that may have conditions, and judges the answer.
func (w *world) commitBatch() {
	b := w.drawBatch()
	for range pick(w, 0, 0, 1, 1, 2) {
		b.ids = append(b.ids, pick(w, batchIDs...))
	}
	q := w.drawQueue()
	if w.oneIn(3) {
		b.ifEnd = &place{q, max(0, w.model.nextOffset(q)+pick[int64](w, 0, 0, 0, 0, -1, 1))}
	}
	results, err := w.commitIfNew(w.store, w.model, b)
	seen := map[batchlog.Offset]bool{}
	for _, o := range slices.Backward(b.offsets) {
		key := batchlog.Offset{Topic: o.Topic, Group: o.Group, QueueID: o.QueueID}
		if got, ok := w.store.ConsumerOffset(o.Topic, o.Group, o.QueueID); err == nil && !seen[key] && (!ok || got != o.Offset) {
			fail("right after the commit of %v the offset is %d", o, got)
		}
		seen[key] = true
	}
	w.answeredBatch(b, results, err)
	if err == nil {
		w.checkMarker(b)
	}
	if b.ifEnd != nil {
		w.checkEnd(b, results, err)
	}
}

// commitIfNew is commit that judges the verdict on the batch's ids.
func (w *world) commitIfNew(s *rocketstore.Store, m *model, b *batch) ([]rocketstore.PutResult, error) {
	_, may := w.remembers(m, b.ids)
	results, err := w.commit(s, b)
	start, _ := s.Bounds() // retention may have run during the commit
	switch must, _ := w.remembersFrom(max(start, m.start), m, b.ids); {
	case must && (err == nil || errors.Is(err, rocketstore.ErrConflict)):
		fail("the store has forgotten one of the ids %q", b.ids)
	case !may && errors.Is(err, rocketstore.ErrDuplicate):
		fail("a new id counts as a duplicate: %v", err)
	}
	return results, err
}

// checkIDs asks a store about each id, with a batch that its other condition refuses.
func (w *world) checkIDs(s *rocketstore.Store, m *model) {
	for _, id := range batchIDs {
		_, err := w.commitIfNew(s, m, &batch{ids: []string{id}, ifEnd: &place{queue{"Absent", 0}, 1}})
		w.catchUp()
		if !errors.Is(err, rocketstore.ErrDuplicate) && !errors.Is(err, rocketstore.ErrConflict) && w.ok("IfNew", err) {
			fail("IfEnd finds a message in a queue that does not exist")
		}
	}
}

// checkEnd compares the verdict of IfEnd with the offset that the queue's next message really gets.
func (w *world) checkEnd(b *batch, results []rocketstore.PutResult, err error) {
	end := *b.ifEnd
	if conflict, ok := errors.AsType[*rocketstore.ConflictError](err); ok {
		end.offset = conflict.Next
		if end == *b.ifEnd {
			fail("IfEnd fails although it holds: %v", err)
		}
	} else if err != nil {
		return
	}
	i := slices.IndexFunc(b.messages, func(m *sent) bool { return m.kind == plain && end.queue == queue{m.Topic, m.QueueID} })
	overtaken := false
	if err != nil || i < 0 {
		m := w.drawMessageTo(plain, end.queue)
		m.tight, m.waited = true, w.waits(m)
		res, err := w.store.Put(w.ctx, m.Message)
		w.answered(m, res, err)
		if err != nil {
			return
		}
		results, i = []rocketstore.PutResult{res}, 0
		overtaken = w.forward().After(b.began) || res.QueueOffset > end.offset && w.storedAfter(b, end) // by a delivery
	}
	if got := results[i].QueueOffset; got < end.offset || got > end.offset && !overtaken {
		fail("IfEnd has found the end %v, but the next message gets the offset %d", end, got)
	}
}

// storedAfter reports whether the message at a place follows a batch in the log, or the start of its commit if it left no record.
// After a jump of the clock, a commit wakes the timers although no time passes.
func (w *world) storedAfter(b *batch, at place) bool {
	from := b.logEnd
	w.observe()
	if b.records != nil {
		from = b.last().PhysicalOffset
	}
	return slices.ContainsFunc(w.model.log, func(r *record) bool {
		return r.PhysicalOffset >= from && place{queue{string(r.Topic), r.QueueID}, r.QueueOffset} == at
	})
}

// raceBatches commits batches with the same condition at once, among plain puts. At most one may win.
func (w *world) raceBatches() {
	var writers sync.WaitGroup
	var answers []func()
	var winners []*batch
	id, byEnd := pick(w, batchIDs...), w.oneIn(2)
	for range 2 + w.rng.IntN(3) {
		b, m, other := w.drawBatch(), w.drawMessage(plain), w.drawMessage(plain)
		m.Topic, m.QueueID, m.batch = queues[0].topic, queues[0].id, b
		b.messages, b.tight, other.waited = append(b.messages, m), b.tight || m.tight, w.waits(other)
		if byEnd {
			b.ifEnd = &place{queues[0], w.model.nextOffset(queues[0])}
		} else {
			b.ids = []string{id}
		}
		var results []rocketstore.PutResult
		var res rocketstore.PutResult
		var err, putErr error
		writers.Go(func() { results, err = w.commit(w.store, b) })
		writers.Go(func() { res, putErr = w.store.Put(w.ctx, other.Message) })
		answers = append(answers, func() {
			w.answered(other, res, putErr)
			w.answeredBatch(b, results, err)
			if err != nil {
				return
			}
			winners = append(winners, b)
			if byEnd {
				w.checkEnd(b, results, nil)
			}
		})
	}
	writers.Wait()
	for _, answer := range answers {
		answer()
	}
	if len(winners) > 1 && w.forward().Sub(winners[0].began) < w.window() {
		fail("%d batches with the same condition are stored", len(winners))
	}
}

// limitBatch moves the dispatch limit through a batch. Readers must get nothing of it until the limit is at its end.
func (w *world) limitBatch() {
	w.sync()
	if w.group != nil || !w.healthy() || !w.ok("LimitDispatch", (*assembly.Store)(w.store).LimitDispatch(w.model.end)) {
		return
	}
	defer func() { w.ok("LimitDispatch", (*assembly.Store)(w.store).LimitDispatch(assembly.NoDispatchLimit)) }()
	b := w.drawBatch()
	results, err := w.commit(w.store, b)
	w.answeredBatch(b, results, err)
	w.ok("Sync", w.store.Sync())
	w.settle()
	for _, r := range b.records {
		w.ok("LimitDispatch", (*assembly.Store)(w.store).LimitDispatch(endOf(r)))
		w.settle()
		w.readWhole(w.store, w.model.view(endOf(r)))
	}
}

// readWhole reads the queues, values and offsets of a store whose log goes on after the model's.
func (w *world) readWhole(s *rocketstore.Store, m *model) {
	w.unstage(m)
	r, all := reading{w, s, m}, m.queued()
	for _, q := range distinctQueues {
		r.queue(q, all[q])
	}
	r.values()
	r.keys()
	if w.healthy() {
		m.checkBatchOffsets(s)
	}
}
