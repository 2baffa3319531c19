package simulation

import (
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// waitDurable stores messages without waiting, and then waits for one of them. Sometimes the power fails right after that.
func (w *world) waitDurable() {
	if w.oneIn(2) {
		b := w.drawBatch()
		results, err := w.commit(w.store, b)
		w.answeredBatch(b, results, err)
		if err == nil && len(results) > 0 {
			w.waitFor(results[0].PhysicalOffset)
		}
	} else {
		m := w.drawMessage(plain)
		res, err := w.store.PutLoose(w.ctx, m.Message)
		w.answered(m, res, err)
		if err == nil {
			w.waitFor(res.PhysicalOffset)
		}
	}
	if w.oneIn(4) {
		w.stop(powerCut)
		w.open()
	}
}

func (w *world) waitFor(at int64) {
	w.say("WaitDurable %d", at)
	if w.ok("WaitDurable", w.store.WaitDurable(w.ctx, at)) && w.group == nil { // a real group has a log of its own
		w.observe()
		w.model.syncedRecord(at)
	}
}

// syncedRecord records that the record at a physical offset is durable. Recovery must then keep its whole batch.
func (m *model) syncedRecord(at int64) {
	i := slices.IndexFunc(m.log, func(r *record) bool { return r.PhysicalOffset == at })
	if i < 0 {
		fail("the log lacks the durable record at %d", at)
	}
	m.synced(endOf(m.log[i]))
}

// poll reads all queues, and waits for more while something happens. It must get each message once, in order.
func (w *world) poll() {
	offered := func() (all []*record) {
		for _, q := range distinctQueues {
			all = append(all, w.offered(q)...)
		}
		return all
	}
	w.sync()
	before, end := offered(), w.model.end
	if !w.healthy() || w.model.keyed.on && w.disk.state().unsynced { // offered cannot tell
		return
	}
	var requests []rocketstore.GetRequest
	for _, q := range distinctQueues {
		requests = append(requests, rocketstore.GetRequest{Topic: q.topic, QueueID: q.id, Offset: rocketstore.FromOldest, Max: pick(w, 0, 1, 3)})
	}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	got := map[queue][]*record{}
	go w.pollInto(ctx, w.store, requests, got)
	w.catchUp()
	for range 2 {
		pick(w, w.putTogether, w.commitBatch, w.putBatch, w.trimAny, w.deleteAny, func() { w.sleep(time.Second) })()
		w.settle()
	}
	w.sync()
	cancel()
	w.observe()
	after := offered()
	later := slices.DeleteFunc(slices.Clone(w.model.log), func(r *record) bool { return r.PhysicalOffset < end })
	for _, r := range slices.Concat(before, later) {
		q := queueOf(r)
		switch wanted := slices.Contains(before, r) || slices.Contains(after, r); {
		case !r.SysFlag.Queued() || !slices.Contains(distinctQueues, q):
		case len(got[q]) > 0 && sameMessage(got[q][0], r):
			got[q] = got[q][1:]
		case wanted && w.unharmed():
			fail("Poll misses #%d at %d", r.Flag, r.PhysicalOffset)
		}
	}
	for _, q := range distinctQueues {
		if len(got[q]) > 0 {
			fail("Poll of %v yields the wrong records %v", q, numbers(got[q]))
		}
	}
}

// pollInto polls until ctx ends or a read fails. It runs in its own goroutine.
func (w *world) pollInto(ctx context.Context, s *rocketstore.Store, requests []rocketstore.GetRequest, got map[queue][]*record) {
	var err error
	for err == nil {
		var results []rocketstore.PollResult
		results, err = s.Poll(ctx, requests)
		for _, res := range results {
			for _, r := range res.Records {
				q, clone := distinctQueues[res.Index], r.Clone()
				w.later(func() { got[q] = append(got[q], &clone) })
			}
			if _, moved := errors.AsType[*rocketstore.OffsetError](res.Err); !moved {
				err = errors.Join(err, res.Err)
			}
			res.Release()
		}
	}
	if ctx.Err() == nil && w.healthy() {
		w.later(func() { fail("Poll fails without a fault: %v", err) })
	}
}

// oneByOne asks for each offset of a queue that the log has, including those of removed messages.
func (r reading) oneByOne(q queue) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		at, end := int64(math.MaxInt64), int64(0)
		for _, rec := range r.model.storedIn(q) {
			at, end = min(at, rec.QueueOffset), max(end, rec.QueueOffset+1)
		}
		for ; at < end; at++ {
			rec, err := r.store.Message(r.ctx, q.topic, q.id, at)
			if !errors.Is(err, rocketstore.ErrNotFound) && !yield(rec, err) {
				return
			}
		}
	}
}

// countMessages compares the running store's bounds and sizes with its log.
func (w *world) countMessages() {
	w.sync()
	if w.healthy() {
		w.checkBounds(w.store, w.model)
	}
}

func (w *world) checkBounds(s *rocketstore.Store, m *model) {
	all, gaps := m.queued(), w.model.troubles > 0 || w.inDeletion() // Min rises at the end of a run
	var messages int64
	for _, q := range distinctQueues {
		if m.compacts(q) {
			messages += reading{w, s, m}.span(q)
			delete(all, q)
			continue
		}
		info, known := s.Queue(q.topic, q.id)
		want, deleted := all[q], m.deletedAt(q.topic)
		made := slices.ContainsFunc(m.log, func(r *record) bool { return r.PhysicalOffset >= deleted && r.SysFlag.Queued() && queueOf(r) == q })
		switch n := int64(len(want)); {
		case !w.healthy():
		case n > 0 && !known, known && !made && (deleted > m.start || !gaps): // a cut may take what has made it again
			fail("Queue reports %t for %+v, which has %d messages and was deleted at %d", known, info, n, deleted)
		case n > 0 && (info.Min > want[0].QueueOffset || info.Max <= want[n-1].QueueOffset), !gaps && info.Max-info.Min != n:
			fail("Queue returns %+v for the messages %v", info, numbers(want))
		case s == w.store && (info.Max < m.nextOffset(q) || info.Max > m.ends.given[q] || !gaps && info.Max != m.nextOffset(q)):
			fail("Queue returns %+v, but the queue continues at %d", info, m.nextOffset(q))
		}
	}
	for q, list := range all {
		if !names.OfStore(q.topic) {
			messages += int64(len(list))
		}
	}
	for _, q := range lightQueues {
		messages += int64(len(m.inLight(q)))
	}
	got := s.Stats()
	if w.healthy() && (got.Stale || got.Messages < messages || got.Messages > messages && !gaps || s == w.store && got.LogEnd-got.LogBytes != m.start) {
		fail("Stats returns %+v for %d messages from %d to %d", got, messages, m.start, m.end)
	}
}
