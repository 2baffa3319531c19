package rocketstore

import (
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
)

// archiveOf returns what keeps the messages of a queue beyond the log, or nil. The queue may be nil.
func (s *Store) archiveOf(q *consumequeue.Queue) archive.Queue {
	if q != nil && s.encoder.Compacted.Has(q.Topic()) {
		return s.compactor.Archive(q)
	}
	return s.tiered.Archive(q)
}

// inTiered reports whether tiered storage serves a queue offset.
func (s *Store) inTiered(q *consumequeue.Queue, at int64) bool {
	a := s.tiered.Archive(q)
	return a != nil && s.archiveAt(q, at) == a
}

// firstFor returns the minimum of a queue for a reader at a queue offset. That is first, unless the reader is in a gap between
// tiered storage and the log.
func (s *Store) firstFor(q *consumequeue.Queue, at, first int64) int64 {
	if _, end := s.tiered.Bounds(q); end > 0 && at >= end && !s.encoder.Compacted.Has(q.Topic()) {
		if local, _ := s.inLog(q); at < local {
			return local
		}
	}
	return first
}

// archiveAt returns the archive that serves a queue offset, or nil.
func (s *Store) archiveAt(q *consumequeue.Queue, at int64) archive.Queue {
	if a := s.archiveOf(q); a != nil && a.Serves(at) {
		return a
	}
	return nil
}

func (s *Store) widen(q *consumequeue.Queue, first, end int64) (int64, int64) {
	if a := s.archiveOf(q); a != nil {
		return a.Widen(first, end)
	}
	return first, end
}

// collectArchived is collect for an archive.
func (r *GetResult) collectArchived(a archive.Queue, req *GetRequest, end int64) (err error) {
	b := &r.spare.archived
	b.Reset(req.Max, req.MaxBytes, req.Filter)
	r.Status = NoMatchedMessage
	r.Next, err = a.Read(req.Offset, end, b)
	if len(b.Records) > 0 { // the next Get returns the error
		r.Status, r.Records, r.Offsets = Found, append(r.Records, b.Records...), append(r.Offsets, b.Offsets...)
		return nil
	}
	if errors.Is(err, ErrCorrupt) {
		r.Next++
	}
	return err
}
