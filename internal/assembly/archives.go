package assembly

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
)

// ArchiveOf returns what keeps the messages of a queue beyond the log, or nil. The queue may be nil.
func (s *Store) ArchiveOf(q *consumequeue.Queue) archive.Queue {
	if q != nil && s.encoder.Compacted.Has(q.Topic()) {
		return s.compactor.Archive(q)
	}
	return s.tiered.Archive(q)
}

// InTiered reports whether tiered storage serves a queue offset.
func (s *Store) InTiered(q *consumequeue.Queue, at int64) bool {
	a := s.tiered.Archive(q)
	return a != nil && s.ArchiveOf(q) == a && a.Serves(at)
}

// FirstFor returns the minimum of a queue for a reader at a queue offset. That is first, unless the reader is in a gap between
// tiered storage and the log.
func (s *Store) FirstFor(q *consumequeue.Queue, at, first int64) int64 {
	if _, end := s.tiered.Bounds(q); end > 0 && at >= end && !s.encoder.Compacted.Has(q.Topic()) {
		if local, _ := s.InLog(q); at < local {
			return local
		}
	}
	return first
}

// ArchiveAt returns what serves a queue offset instead of the log, or nil.
func (s *Store) ArchiveAt(q *consumequeue.Queue, at int64) archive.Reader {
	if a := s.ArchiveOf(q); a != nil && a.Serves(at) {
		return a
	}
	if s.KeptAt(q, at) {
		return keptQueue{s, q}
	}
	return nil
}

// HasLeftLog reports whether tiered storage or the kept files serve a queue offset. Retention may overtake a read in that way.
func (s *Store) HasLeftLog(q *consumequeue.Queue, at int64) bool {
	return s.InTiered(q, at) || s.KeptAt(q, at)
}

// Widen adds what the archive of a queue holds to its bounds in the log.
func (s *Store) Widen(q *consumequeue.Queue, first, end int64) (int64, int64) {
	if a := s.ArchiveOf(q); a != nil {
		return a.Widen(first, end)
	}
	return first, end
}
