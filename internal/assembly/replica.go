package assembly

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// AppendRaw appends bytes of another store's log at their original physical offset. The bytes may be cut anywhere;
// whole records and whole batches are dispatched.
// An empty store may start at any record. After that, an offset that does not continue
// the log returns commitlog.ErrNotAtEnd. After other errors part of b may be stored: continue at the end of [Store.Bounds].
//
// A replica accepts puts when its log ends with a whole record or batch, and no dispatch limit holds records back.
// Do not call AppendRaw and Put at the same time.
func (s *Store) AppendRaw(ctx context.Context, offset int64, b []byte) error {
	switch s.Mode() {
	case Writer:
		return errors.New("the store appends messages by itself, so it cannot copy another log: open it with HoldDelayed")
	case Tool:
		s.setMode(Follower)
	}
	_ = s.reserve.Admit() // these bytes never take from it, and may hold what makes room
	if err := s.checkRefuseRatio(); err != nil {
		return err
	}
	return s.writer.AppendRaw(ctx, offset, b)
}

// NoDispatchLimit makes [Store.LimitDispatch] lift the limit.
const NoDispatchLimit int64 = math.MaxInt64

// LimitDispatch keeps the records that end after a physical offset out of queues, index and state table. A replicated
// store uses it to hide messages until enough copies have them. Appends and reads by physical offset are not affected,
// and records that are already dispatched stay visible. A rocketstore.Batch is held back whole, with its offsets.
//
// The limit is not saved: Close and recovery dispatch the whole log. [Store.Truncate] removes unconfirmed records.
func (s *Store) LimitDispatch(offset int64) error {
	s.closing.Lock()
	defer s.closing.Unlock()
	if err := s.CheckOpenForWriting(); err != nil {
		return err
	}
	if offset < 0 {
		return fmt.Errorf("the dispatch limit is %d, want 0 or more", offset)
	}
	s.dispatch.SetLimit(offset)
	return nil
}

// WaitAppended blocks until [Store.ReadRaw] reaches the physical offset upTo, regardless of [Store.LimitDispatch]. It fails like
// [Store.WaitDispatched].
func (s *Store) WaitAppended(ctx context.Context, upTo int64) error {
	if s.closed.Load() {
		return mappedfile.ErrClosed
	}
	return s.dispatch.WaitUntil(ctx, func() bool {
		_, end := s.log.Bounds()
		held, _ := s.log.Held()
		return min(end, held) >= upTo
	})
}

// DropQueue removes a replica's queue after its master deleted it. The queue and its groups restart at offset 0; the
// records stay in the log, and no recovery queues them again. DropQueue does nothing if the queue has a record at or after
// the physical offset before. Do not call it at the same time as Put.
func (s *Store) DropQueue(ctx context.Context, topic string, queueID int32, before int64) error {
	if err := s.CheckWritable(); err != nil {
		return err
	}
	if err := s.WaitReadable(ctx); err != nil {
		return err
	}
	q := s.queues.Lookup(topic, queueID)
	if _, end := bounds(q); end == 0 {
		return nil
	}
	if s.dispatch.HoldsBack() {
		return dispatch.ErrHeldBack // they may belong to the queue
	}
	if q.MaxPhysical() > before {
		return nil
	}
	if err := s.Checkpoint(ctx); err != nil { // so that recovery need not replay the dropped records
		return err
	}
	s.retention.Lock()
	defer s.retention.Unlock()
	drop := func() error {
		if _, newer, err := firstUnitFrom(q, before); err != nil || newer {
			return err
		}
		if err := s.unlistQueue(q); err != nil {
			return err
		}
		// Reset the saved offsets first. After a crash they would make the queue continue at its old end.
		for _, p := range s.progress.List() {
			if p.Topic == topic && p.QueueID == queueID {
				s.SetOffset(topic, p.Group, queueID, 0)
			}
		}
		if err := s.SaveOffsets(); err != nil {
			return err
		}
		s.ends.Lower(topic, queueID, 0)
		if err := s.saveEnds(); err != nil {
			return err
		}
		if err := s.recordDropped(q); err != nil {
			return err
		}
		if err := s.compactor.Drop(q); err != nil {
			return err
		}
		if err := q.Retire(); err != nil {
			return err
		}
		s.removals.Restart(q)
		return q.Resume(0)
	}
	return s.compactor.Pause(ctx, func() error { return s.dispatch.RunTask(ctx, drop) })
}

// ContinueQueues makes the queues of a copy continue at offsets that its log does not show. readTo holds what groups have read.
// The log must have all earlier records of those queues.
//
// RocketMQ reads the end of a queue only from its files. So an empty queue whose offsets others refer to also gets a filler.
func (s *Store) ContinueQueues(ctx context.Context, next, readTo derive.NextOffsets) error {
	if err := s.CheckWritable(); err != nil {
		return err
	}
	if err := s.WaitReadable(ctx); err != nil {
		return err
	}
	if err := s.resumeQueues(ctx, next); err != nil {
		return err
	}
	return s.dispatch.RunTask(ctx, func() error {
		log := s.deriver.Shape()
		for topic, queues := range next {
			filler, _ := ends.FillerRun{Topic: topic}.Filler(log)
			for id, at := range queues {
				q := s.queues.Lookup(topic, id)
				if q == nil {
					continue
				}
				if log.Start > 0 && len(q.Segments()) == 0 && ends.KeptEnd(topic, 0, at, readTo[topic][id]) > 0 {
					if err := (ends.Tail{End: at, Filler: filler}).WriteAnchor(q, log); err != nil {
						return err
					}
				}
				s.log.Hold(func() { ends.Raise(q, at) })
			}
		}
		return nil
	})
}

// SkippedBefore returns the physical offset below which damage in the log was skipped, or 0. The log does not show that, so a copy
// asks its master.
func (s *Store) SkippedBefore() int64 {
	start, _ := s.log.Bounds()
	return derive.SkippedBefore(s.fsys, start)
}

// AdoptCatalog is Removals.Adopt, while no checkpoint or deletion runs.
func (s *Store) AdoptCatalog(shared []byte) error {
	s.retention.Lock()
	defer s.retention.Unlock()
	s.checkpoints.mu.Lock()
	defer s.checkpoints.mu.Unlock()
	return s.removals.Adopt(shared)
}

// maxRawLoad is how many bytes ReadRaw reads from the disk in advance. More might leave the cache before they are used.
const maxRawLoad = 8 << 20

// ReadRaw is rocketstore.Store.ReadRaw.
func (s *Store) ReadRaw(offset int64, limit int, use func(b []byte) error) error {
	if s.closed.Load() {
		return mappedfile.ErrClosed
	}
	if limit < 0 {
		return fmt.Errorf("limit is %d, want 0 or more", limit)
	}
	s.cuts.RLock()
	s.writer.Spanning.RLock()
	v, err := s.log.Queue().ViewFrom(offset)
	s.writer.Spanning.RUnlock()
	s.cuts.RUnlock()
	if err != nil {
		return err
	}
	defer func() { v.Release() }()
	held, _ := s.log.Held() // after the view, so that it covers all bytes of that
	limit = int(min(int64(limit), max(0, held-offset)))
	v.Load(0, min(limit, maxRawLoad), nil)
	lent := v
	if inuse.Pins(s.fsys) { // use may wait for the network
		if err := mappedfile.Guard(v.File(), func() error { v = lent.Copy(min(limit, len(lent.Bytes()))); return nil }); err != nil {
			return err
		}
		lent.Release()
	}
	b := v.Bytes()
	return mappedfile.Guard(v.File(), func() error { return use(b[:min(limit, len(b))]) })
}

// LastRecord returns the physical offset of the last dispatched record, or -1 if none is known.
func (s *Store) LastRecord(ctx context.Context) (offset int64, err error) {
	if err := s.WaitReadable(ctx); err != nil {
		return -1, err
	}
	if s.Mode().OnlyReads() {
		return s.report.LastRecord, nil
	}
	err = s.dispatch.RunTask(ctx, func() error {
		offset = s.lastRecord()
		return nil
	})
	return offset, err
}

// recordDropped keeps a later recovery or rebuild from queueing the records of a dropped queue again.
func (s *Store) recordDropped(q *consumequeue.Queue) error {
	for first, end := q.Bounds(); end > first; end-- {
		u, err := q.Peek(end - 1)
		switch {
		case errors.Is(err, mappedfile.ErrCorrupt):
			continue
		case err != nil:
			return err
		case u.IsFiller():
			continue
		}
		last, err := s.log.Peek(u.PhysicalOffset)
		switch {
		case errors.Is(err, mappedfile.ErrOutOfRange):
			return nil // the log has none of them
		case err != nil && !errors.Is(err, mappedfile.ErrCorrupt):
			return err
		case err == nil:
			newest, err := s.newestStoreTime(q)
			if err != nil {
				return err
			}
			add := func(d *derive.Deletions) bool {
				return d.AddQueue(names.Queue{Topic: q.Topic(), ID: q.ID()}, u.PhysicalOffset, max(newest, last.StoreTimestamp))
			}
			return s.saveState(func() error { return derive.EditDeletions(s.fsys, add) })
		}
	}
	return nil
}

// timeSamples limits the records that newestStoreTime reads, because dispatch waits meanwhile.
const timeSamples = 1000

// newestStoreTime returns the highest store time among evenly spaced messages of a queue. After the clock has gone back, the
// last message is not the newest.
func (s *Store) newestStoreTime(q *consumequeue.Queue) (newest int64, _ error) {
	first, end := q.Bounds()
	for at := first; at < end; at += 1 + (end-first)/timeSamples {
		var r commitlog.Header
		u, err := q.Peek(at)
		if err == nil && !u.IsFiller() {
			r, err = s.log.Peek(u.PhysicalOffset)
		}
		if err == nil {
			newest = max(newest, r.StoreTimestamp)
		} else if !errors.Is(err, mappedfile.ErrCorrupt) && !errors.Is(err, mappedfile.ErrOutOfRange) {
			return 0, err
		}
	}
	return newest, nil
}

// Layout returns the options that give a new store the dialect, file sizes and delay levels of this one.
func (s *Store) Layout() Options {
	return Options{
		Dialect: s.dialect.Name, Transactions: s.shape.engine, DelayLevels: s.shape.delayLevels,
		SegmentSize: s.shape.segment, QueueSegmentSize: s.shape.queueSegment,
		IndexSlots: s.shape.indexSlots, IndexEntries: s.shape.indexEntries,
		StateSegmentSize: s.shape.stateSegment, RedoSegmentSize: s.shape.redoSegment,
	}
}

// unlistQueue takes a queue's messages off the list of kept files. The caller holds retention's turn.
func (s *Store) unlistQueue(q *consumequeue.Queue) error {
	if _, isKept := s.reader.KeptOf(q); !isKept {
		return nil
	}
	others := map[names.Queue]kept.Live{}
	for name, k := range s.kept.List().Queues {
		others[name] = kept.Live{First: k.First, Spans: []kept.Span{{To: k.End()}}}
	}
	delete(others, reader.NameOf(q))
	start, _ := s.log.Bounds()
	list, err := s.kept.Narrow(others, start)
	if err == nil {
		err = s.reserve.Do(reserve.State, func() error { return s.kept.Commit(list) })
	}
	_, failure := s.kept.Tidy()
	return errors.Join(err, failure)
}
