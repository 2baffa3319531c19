package halftx

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// refresh reads the messages of both topics that the set does not know yet.
func (e *Engine) refresh() error {
	e.reading.Lock()
	defer e.reading.Unlock()
	return e.read()
}

// read is refresh for a caller that holds reading. It gets the end of the op topic first, so that it sees every half
// message that an op message names.
func (e *Engine) read() error {
	rd := e.store.Reader()
	_, endOps := rd.QueueBounds(names.OpTopic, 0)
	_, endHalves := rd.QueueBounds(names.HalfTopic, 0)
	ops, queue := rd.Queue(names.OpTopic, 0), rd.Queue(names.HalfTopic, 0)
	for at, ok := e.set.nextHalf(endHalves); ok; at, ok = e.set.nextHalf(endHalves) {
		if next := rd.SkipGap(queue, at); next > at {
			e.set.read(next-1, nil, false)
			continue
		}
		u, err := rd.Unit(queue, at)
		var h *halves.Half
		describe := func(r *commitlog.Record) {
			read := halves.Of(r)
			read.Number = at
			h = &read
		}
		if err == nil && !u.IsFiller() {
			err = e.withUnit(queue, at, u, describe)
		}
		if e.readsStrays && reader.IsGone(err) {
			err = e.withStray(queue, at, describe)
		}
		if err := e.skipUnreadable(names.HalfTopic, at, err); err != nil {
			return err
		}
		e.set.read(at, h, err != nil)
	}
	if oldest, ok := e.set.oldestUnreadable(); ok {
		first, err := e.strays.First(queue, oldest)
		if err != nil {
			return err
		}
		e.set.forgetUnreadable(first)
	}
	for at, ok := e.set.nextOp(endOps); ok; at, ok = e.set.nextOp(endOps) {
		u, err := ops.Get(at)
		var numbers []int64
		if err == nil && !u.IsFiller() {
			err = e.withUnit(ops, at, u, func(r *commitlog.Record) { numbers = slices.Collect(halves.Ended(r)) })
		}
		if err := e.skipUnreadable(names.OpTopic, at, err); err != nil {
			return err
		}
		e.set.readOp(at, numbers, u.PhysicalOffset)
	}
	e.set.loaded.Store(true)
	return nil
}

// skipUnreadable drops the error for a deleted or damaged message, so that the message blocks no others. It logs damage.
func (e *Engine) skipUnreadable(topic string, offset int64, err error) error {
	if err == nil || errors.Is(err, mappedfile.ErrOutOfRange) {
		return nil
	}
	if errors.Is(err, mappedfile.ErrCorrupt) {
		e.logger.Error("damaged transaction message skipped", "topic", topic, "offset", offset, "err", err)
		return nil
	}
	return err
}

// withUnit calls f with the record that a unit points to.
func (e *Engine) withUnit(q *consumequeue.Queue, at int64, u consumequeue.Unit, f func(*commitlog.Record)) error {
	r, v, err := e.store.Reader().RecordOf(q, at, &u)
	if err != nil {
		return err
	}
	defer v.Release()
	f(&r)
	return nil
}

// withStray calls f with the record of an unreadable message, if the log has it intact.
func (e *Engine) withStray(q *consumequeue.Queue, at int64, f func(*commitlog.Record)) error {
	stray, found, err := e.strays.Find(q, at)
	if found {
		_, err = e.strays.Read(stray, f)
	}
	return err
}

// stored returns how far the store's progress says that one of the two topics is finished.
func (e *Engine) stored(topic string) int64 {
	at, _ := e.store.Progress().Offset(topic, names.TransactionGroup, 0)
	return at
}

func (e *Engine) setStored(topic string, at int64) {
	e.store.Progress().SetOffsetQuietly(topic, names.TransactionGroup, 0, at)
}

// first returns the queue offset of the oldest message in one of the two topics.
func (e *Engine) first(topic string) int64 {
	first, _ := e.store.Reader().QueueBounds(topic, 0)
	if topic == names.HalfTopic {
		stray, err := e.strays.First(e.store.Reader().Queue(topic, 0), e.stored(topic))
		if err != nil { // reading the topic meets the failure again
			return e.stored(topic)
		}
		first = min(first, stray)
	}
	return first
}

// Save records how far both topics are finished, but only once the log is durable that far. Otherwise a power cut
// could lose the end of a transaction that the progress already hides.
func (e *Engine) Save() error {
	e.reading.Lock()
	defer e.reading.Unlock()
	if !e.set.loaded.Load() || e.provisional.Load() {
		return nil
	}
	if err := e.read(); err != nil {
		return err
	}
	for range 2 { // first the pending progress, then the current progress
		if e.pendingEnd > 0 && e.store.Reader().Flushed() >= e.pendingEnd {
			e.setStored(names.HalfTopic, e.pending.Half)
			e.setStored(names.OpTopic, e.pending.Op)
			e.set.setStored(e.pending.Half)
			e.pendingEnd = 0
		}
		if e.pendingEnd > 0 {
			return nil
		}
		e.pending = e.set.progress()
		_, e.pendingEnd = e.store.Reader().Bounds()
	}
	return nil
}

// Restore waits for the running ends and checks, and starts again at the stored progress.
func (e *Engine) Restore() error {
	e.endingGivenUp.Lock()
	defer e.endingGivenUp.Unlock()
	e.restores.Add(1)
	for i := range e.stripes {
		e.stripes[i].Lock()
		defer e.stripes[i].Unlock()
	}
	from := e.Settled()
	e.reload()
	return e.Review(context.Background(), from)
}

// reload starts again at the stored progress.
func (e *Engine) reload() {
	e.reading.Lock()
	defer e.reading.Unlock()
	from := halves.Progress{Half: e.stored(names.HalfTopic), Op: e.stored(names.OpTopic)}
	if !e.provisional.Load() { // else the progress may only be ahead of the replay
		from = e.lowerProgress()
	}
	at := func(topic string, stored int64) int64 {
		_, end := e.store.Reader().QueueBounds(topic, 0)
		return max(e.first(topic), min(stored, end))
	}
	e.pendingEnd = 0
	e.strays.Reset()
	e.takeover.reset()
	e.set.restart(halves.Progress{Half: at(names.HalfTopic, from.Half), Op: at(names.OpTopic, from.Op)})
}

// LowerProgress goes back to the first messages of both topics if the progress may rest on lost ones; see [halves.Progress].
func (e *Engine) LowerProgress() { e.lowerProgress() }

// lowerProgress returns the progress that holds afterwards. A read-only store keeps its stored one.
func (e *Engine) lowerProgress() halves.Progress {
	stored := halves.Progress{Half: e.stored(names.HalfTopic), Op: e.stored(names.OpTopic)}
	firstHalf, endHalf := e.store.Reader().QueueBounds(names.HalfTopic, 0)
	firstOp, endOp := e.store.Reader().QueueBounds(names.OpTopic, 0)
	lowered := halves.Progress{Half: min(stored.Half, firstHalf), Op: min(stored.Op, firstOp)}
	isDoubtful := e.lostMessages.Swap(false) || stored.Half > endHalf || stored.Op > endOp
	if !isDoubtful || lowered == stored {
		return stored
	}
	e.wentBackFrom.Store(stored.Half)
	if !e.opts.ReadOnly {
		e.logger.Warn("transaction progress may rest on lost messages; going back", "offset", stored.Half, "end", endHalf, "to", lowered.Half)
		e.setStored(names.HalfTopic, lowered.Half)
		e.setStored(names.OpTopic, lowered.Op)
		e.store.Progress().MarkUnsaved()
	}
	return lowered
}

// Undo has nothing to drop, because Restore reads both topics again.
func (e *Engine) Undo(*cut.Plan) error { return nil }
