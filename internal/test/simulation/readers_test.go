package simulation

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"strings"
	"testing/synctest"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// queued returns the messages of each queue.
func (m *model) queued() map[queue][]*record {
	all := map[queue][]*record{}
	for _, r := range m.readable() {
		if r.SysFlag.Queued() {
			all[queueOf(r)] = append(all[queueOf(r)], r)
		}
	}
	return all
}

// storedIn returns the records of a queue that files may still hold, including removed ones.
func (m *model) storedIn(q queue) []*record {
	all := slices.DeleteFunc(slices.Clone(m.stored()), func(r *record) bool { return !m.has(r) })
	if m.compacts(q) {
		all = nil
		for _, u := range m.keyed.updates {
			all = append(all, u.record)
		}
	}
	return slices.DeleteFunc(all, func(r *record) bool { return !r.SysFlag.Queued() || queueOf(r) != q || m.drops.has(r) })
}

// reading compares the answers of a store with a model. No time passes meanwhile, so the store does not change.
type reading struct {
	*world
	store *rocketstore.Store
	model *model
}

// read tries every way to read a store.
func (w *world) read(s *rocketstore.Store, m *model) {
	w.unstage(m)
	r := reading{w, s, m}
	all, listed := m.queued(), []queue(nil)
	for info, err := range s.Queues(w.ctx) {
		if !w.ok("Queues", err) {
			return
		}
		if names.IsLight(info.Topic) {
			continue
		}
		listed = append(listed, queue{info.Topic, info.QueueID})
		r.queue(listed[len(listed)-1], all[listed[len(listed)-1]])
		delete(all, listed[len(listed)-1])
	}
	for _, q := range keyedQueues {
		if m.compacts(q) && !slices.Contains(listed, q) && w.healthy() {
			m.checkServed(q, nil)
		}
	}
	if len(all) > 0 && w.healthy() {
		fail("%d queues with messages are not among %v", len(all), listed)
	}
	r.light()
	r.keys()
	r.log()
	r.kept()
	r.values()
	r.transactions()
	if w.healthy() {
		m.checkBatchOffsets(s)
	}
}

// expect compares what a reader yields with the records that it must get. It may miss some only with an error.
func (r reading) expect(what string, q queue, records iter.Seq2[record, error], want []*record) {
	var got []*record
	whole := true
	for rec, err := range records {
		if whole = r.ok(what, err); !whole {
			break
		}
		got = append(got, &rec)
	}
	same := sameRecord
	if r.model.compacts(q) {
		same = sameMessage
	}
	got = slices.DeleteFunc(got, func(rec *record) bool {
		return !slices.ContainsFunc(want, func(e *record) bool { return same(e, rec) }) && (r.awaitsRemoval(rec) || r.awaitsMinimum(rec, q))
	})
	due := slices.DeleteFunc(slices.Clone(want), func(e *record) bool {
		return r.awaitsFailedSync(e) && !slices.ContainsFunc(got, func(rec *record) bool { return same(e, rec) })
	})
	if whole && r.disk.state().death == alive && !slices.EqualFunc(got, due, same) {
		fail(what+" of %v yields %v, want %v", q, numbers(got), numbers(want))
	}
	for _, rec := range got {
		if (rec.PhysicalOffset < r.model.end || r.model.partial) && !slices.ContainsFunc(want, func(e *record) bool { return same(e, rec) }) {
			fail(what+" of %v yields the wrong record %v", q, numbers([]*record{rec}))
		}
	}
}

// awaitsFailedSync reports whether the store must hold a record back, because its put or an earlier one has failed to sync.
func (r reading) awaitsFailedSync(rec *record) bool {
	return r.store == r.world.store && r.opts.Sync == rocketstore.SyncGroup && endOf(rec) > r.world.model.durableEnd && r.disk.state().unsynced
}

// awaitsRemoval reports whether a fault has stopped dispatch before all removals of a record. Their calls have failed.
func (r reading) awaitsRemoval(rec *record) bool {
	if r.store != r.world.store || r.healthy() || !r.model.hides(rec) {
		return false
	}
	_, end := r.store.Bounds()
	applied := entriesBefore(r.model.removals, end-r.store.Stats().Undispatched)
	return !slices.ContainsFunc(applied, func(e entry) bool { return removes(e, rec) })
}

// awaitsMinimum reports whether consumers may still get a record that a pass has kept only for a service. A fault may have kept
// the minimum of its queue from rising.
func (r reading) awaitsMinimum(rec *record, q queue) bool {
	row, isKept := r.model.kept.rows[rowKey{q, rec.PhysicalOffset}]
	return r.store == r.world.store && isKept && !row.served && !r.unharmed()
}

func (r reading) queue(q queue, want []*record) {
	if q == droppedQueue && r.model.drops.underWay {
		return
	}
	if r.model.compacts(q) {
		var ok bool
		if want, ok = r.served(q); !ok {
			return
		}
		r.last(q, want)
	}
	switch r.rng.IntN(5) {
	case 0:
		r.expect("Messages", q, r.store.Messages(q.topic, q.id, rocketstore.FromOldest), want)
		r.expect("Messages from the end", q, r.store.Messages(q.topic, q.id, rocketstore.FromEnd), nil)
	case 1:
		r.expect("Tail", q, r.tail(q), want)
	case 2:
		r.expect("Get", q, r.get(q, nil), want)
		r.offsetAt(q, want)
	case 3:
		r.expect("Message", q, r.oneByOne(q), want)
	case 4:
		if len(want) == 0 || !waits(want[0]) {
			r.expect("Get with a filter", q, r.get(q, func(code int64) bool { return code == 'a' }), withProperty(want, message.PropertyTags, "a"))
		}
	}
}

func withProperty(records []*record, name, word string) []*record {
	return slices.DeleteFunc(slices.Clone(records), func(r *record) bool {
		return !slices.Contains(strings.Fields(string(message.Lookup(r.Properties, name))), word)
	})
}

// get reads a queue as a broker does.
func (r reading) get(q queue, filter func(int64) bool) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		req := rocketstore.GetRequest{Topic: q.topic, QueueID: q.id, Max: pick(r.world, 0, 1, 3), MaxBytes: pick(r.world, 0, 1000), Filter: filter}
		for {
			res, err := r.store.Get(r.ctx, req)
			if err != nil {
				yield(record{}, err)
				return
			}
			for _, rec := range res.Records {
				yield(rec.Clone(), nil)
			}
			res.Release()
			if res.Next <= req.Offset {
				return
			}
			req.Offset = res.Next
		}
	}
}

// tail follows a queue until the reader waits.
func (r reading) tail(q queue) iter.Seq2[record, error] {
	var got []record
	var failure error
	ctx, cancel := context.WithCancel(r.ctx)
	go func() {
		for rec, err := range r.store.Tail(ctx, q.topic, q.id, rocketstore.FromOldest) {
			failure = err
			if err != nil {
				return
			}
			got = append(got, rec)
		}
	}()
	synctest.Wait()
	cancel()
	synctest.Wait()
	return func(yield func(record, error) bool) {
		for _, rec := range got {
			yield(rec, nil)
		}
		if !errors.Is(failure, context.Canceled) && !errors.Is(failure, mappedfile.ErrReadOnly) {
			yield(record{}, failure)
		}
	}
}

func inTimeOrder(records []*record) bool {
	return slices.IsSortedFunc(records, func(a, b *record) int { return int(a.StoreTimestamp - b.StoreTimestamp) })
}

// readInFull is the length up to which a search by time reads all of a queue.
const readInFull = 256

// offsetAt checks that a search by time skips no message with a believed time, and starts at none that is too old.
func (r reading) offsetAt(q queue, want []*record) {
	if len(want) == 0 {
		return
	}
	asked, now := pick(r.world, want...), r.now()
	when := asked.StoreTimestamp
	got, err := r.store.OffsetAt(r.ctx, q.topic, q.id, when)
	if !r.ok("OffsetAt", err) || !r.healthy() {
		return
	}
	future := func(rec *record) bool { return rec.StoreTimestamp > now && !believed(rec, now) }
	for _, rec := range want {
		counts, after := future(asked) || !future(rec), rec.QueueOffset >= got
		// In a long queue the search takes samples. It may then pass a message that only seems young enough.
		rightlyPassed := !after && len(want) > readInFull && r.isOlderThanItShows(rec) && !r.isOlderThanItShows(asked)
		if counts && !rightlyPassed && after != (rec.StoreTimestamp >= when) {
			fail("OffsetAt %d in %v returns %d, but the message at %d shows %d", when, q, got, rec.QueueOffset, rec.StoreTimestamp)
		}
		if after {
			return
		}
	}
}

func (r reading) keys() {
	if r.shape.NoIndex {
		return
	}
	key := pick(r.world, "all", "key1", "key2")
	want := slices.DeleteFunc(withProperty(r.model.findable(), message.PropertyKeys, key), func(rec *record) bool {
		tx := rec.SysFlag.Transaction()
		return string(rec.Topic) != "Orders" || tx == message.FlagRollback || tx == message.FlagCommit && !r.store.Dialect().IndexesCommits
	})
	slices.Reverse(want)
	req := rocketstore.QueryRequest{Topic: "Orders", Key: key, Begin: math.MinInt64}
	if len(want) > 0 && r.oneIn(2) {
		a, b := pick(r.world, want...).StoreTimestamp, pick(r.world, want...).StoreTimestamp
		req.Begin, req.End = min(a, b), max(a, b)
		want = slices.DeleteFunc(want, func(rec *record) bool { return rec.StoreTimestamp < req.Begin || rec.StoreTimestamp > req.End })
	}
	r.expect("Query", queue{topic: key}, r.store.Query(r.ctx, req), want)
}

// log reads by physical offset.
func (r reading) log() {
	live := r.model.live()
	if len(live) == 0 {
		return
	}
	live = live[r.rng.IntN(len(live)):]
	first := live[0]
	r.expect("Records", queue{}, func(yield func(record, error) bool) {
		for rec, err := range (*assembly.Store)(r.store).Records(first.PhysicalOffset) {
			if err != nil {
				yield(record{}, err)
			} else if !replacesDamage(rec) {
				yield(*rec, nil)
			}
		}
	}, live)
	r.byID(first)
	last := live[len(live)-1].PhysicalOffset
	if at, err := (*assembly.Store)(r.store).LastRecord(r.ctx); r.ok("LastRecord", err) && r.healthy() && at >= 0 && at < last {
		fail("LastRecord returns %d, want %d", at, last)
	}
}

// kept asks for a record before the log. It exists only if the list names it.
func (r reading) kept() {
	m := r.model
	before := m.log[:len(m.log)-len(m.live())]
	if len(before) == 0 {
		return
	}
	for _, rec := range m.keptRecords() {
		if !m.drops.has(rec) {
			r.byID(rec)
		}
	}
	rec := before[len(r.trace)%len(before)] // a further draw would change the pinned seeds
	if _, err := (*assembly.Store)(r.store).RawAt(rec.PhysicalOffset); err == nil && !m.kept.at[rec.PhysicalOffset] {
		fail("RawAt %d returns a record that the list lacks", rec.PhysicalOffset)
	}
}

// byID reads a record that the store has.
func (r reading) byID(rec *record) {
	if r.model.hides(rec) {
		if _, err := (*assembly.Store)(r.store).MessageAt(rec.PhysicalOffset); !errors.Is(err, rocketstore.ErrNotFound) && r.ok("MessageAt", err) && r.healthy() {
			fail("MessageAt %d returns a removed message", rec.PhysicalOffset)
		}
		return
	}
	if raw, err := (*assembly.Store)(r.store).RawAt(rec.PhysicalOffset); r.ok("RawAt", err) && !bytes.Equal(raw, rec.AppendTo(nil)) {
		fail("RawAt %d returns other bytes", rec.PhysicalOffset)
	}
	if m, err := (*assembly.Store)(r.store).MessageAt(rec.PhysicalOffset); r.ok("MessageAt", err) && !bytes.Equal(m.Body, rec.Body) {
		fail("MessageAt %d returns another body", rec.PhysicalOffset)
	}
	if m, at, err := r.store.Lookup(rec.ID()); r.ok("Lookup", err) && (at != rec.PhysicalOffset || m.Flag != rec.Flag) {
		fail("Lookup of the record at %d returns #%d", rec.PhysicalOffset, m.Flag)
	}
}

func (r reading) transactions() {
	var got []*record
	live := r.model.stored()
	for tx, err := range r.store.OpenTransactions(r.ctx) {
		if !r.ok("OpenTransactions", err) {
			return
		}
		if i := slices.IndexFunc(live, func(rec *record) bool { return rec.PhysicalOffset == tx.PhysicalOffset }); i >= 0 {
			got = append(got, live[i])
		}
	}
	excused := func(rec *record) bool {
		m := r.model.sent[rec.Flag]
		return m.excused || m.ended && r.opts.Write == mappedfile.Staged // the model may not have seen its end yet
	}
	got, want := slices.DeleteFunc(got, excused), slices.DeleteFunc(r.model.openTransactions(), excused)
	if r.healthy() && !slices.Equal(got, want) {
		fail("the open transactions are %v, want %v", numbers(got), numbers(want))
	}
}
