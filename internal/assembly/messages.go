package assembly

import (
	"context"
	"errors"
	"iter"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// QueueEntry is a record with its offset in the queue that it was read from.
type QueueEntry struct {
	Record commitlog.Record
	Offset int64
}

// ReadAhead holds the next records of an archive for a loop, because each read there needs system calls.
type ReadAhead struct {
	entries []QueueEntry
	cuts    int // truncations when they were read
}

// CopyNext is copyRecord that passes over a gap of an archive, up to the queue offset end. The entry says how far it got.
func (s *Store) CopyNext(q *consumequeue.Queue, at, end int64, ahead *ReadAhead) (e QueueEntry, found bool, err error) {
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	a := s.ArchiveAt(q, at)
	e.Offset = at
	if a == nil {
		if e.Record, found, err = s.copyRecord(q, at); found || !s.HasLeftLog(q, at) {
			return e, found, err
		}
		if a = s.ArchiveAt(q, at); a == nil { // retention has overtaken the read twice
			return e, false, mappedfile.ErrOutOfRange
		}
	}
	if cuts := len(s.cuts.List); len(ahead.entries) == 0 || ahead.entries[0].Offset < at || ahead.cuts != cuts {
		b := archiveBatches.Get().(*archive.Batch)
		defer archiveBatches.Put(b)
		b.Reset(32, 64<<10, nil)
		e.Offset, err = a.Read(at, end, b) // after some records, the next read repeats the error
		*ahead = ReadAhead{make([]QueueEntry, len(b.Records)), cuts}
		for i := range b.Records {
			ahead.entries[i] = QueueEntry{b.Records[i].Clone(), b.Offsets[i]}
		}
	}
	if len(ahead.entries) > 0 {
		e, ahead.entries = ahead.entries[0], ahead.entries[1:]
		return e, true, nil
	}
	if err == nil {
		e.Offset--
	}
	return e, false, err
}

// copyRecord returns a copy of the record at a queue offset. A filler unit has no record and is not an error.
func (s *Store) copyRecord(q *consumequeue.Queue, at int64) (r commitlog.Record, found bool, err error) {
	if at < s.removals.Floor(q) {
		return r, false, mappedfile.ErrOutOfRange
	}
	u, err := q.Get(at)
	if err != nil || u.IsFiller() {
		return r, false, err
	}
	s.reader.Prefetch(q, at)
	r, err = s.reader.CloneOf(q, at, &u)
	return r, err == nil, err
}

// Entries is rocketstore.Store.Messages with the queue offsets.
func (s *Store) Entries(k names.Queue, from int64) iter.Seq2[QueueEntry, error] {
	return func(yield func(QueueEntry, error) bool) {
		stalled := s.WaitQueue(context.Background(), k)
		if stalled != nil && !errors.Is(stalled, syscall.ENOSPC) {
			yield(QueueEntry{}, stalled)
			return
		}
		q := s.queues.Lookup(k.Topic, k.ID)
		if q == nil {
			if err := s.CheckName(k.Topic, k.ID); err != nil {
				yield(QueueEntry{}, err)
				return
			}
		}
		first, end := s.Stored(q)
		if from == FromEnd {
			first = end
		}
		var ahead ReadAhead
		var loop compactor.Loop
		defer loop.End()
		for at := max(from, first); ; at++ {
			at = s.FirstFor(q, at, at)
			end = max(end, loop.Move(s.compactor, q, at))
			if at >= end {
				break
			}
			e, found, err := s.CopyNext(q, at, end, &ahead)
			at = e.Offset
			noMessage := !found && err == nil
			if noMessage || errors.Is(err, mappedfile.ErrOutOfRange) {
				continue
			}
			if !yield(e, err) || errors.Is(err, mappedfile.ErrClosed) || errors.Is(err, reader.ErrNotMended) {
				return
			}
		}
		if stalled != nil {
			yield(QueueEntry{}, stalled)
		}
	}
}

// FromEnd is rocketstore.FromEnd.
const FromEnd = -2

var archiveBatches = sync.Pool{New: func() any { return new(archive.Batch) }}
