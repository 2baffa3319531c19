package assembly

import (
	"bytes"
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/moved"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Lookup is rocketstore.Store.Lookup.
func (s *Store) Lookup(id string) (*message.Message, int64, error) {
	if s.closed.Load() {
		return nil, 0, mappedfile.ErrClosed
	}
	host, offset, err := message.ParseOffsetID(id)
	if err != nil {
		return nil, 0, err
	}
	r, v, err := s.recordAt(offset)
	if err == nil && r.StoreHost != host {
		v.Release()
		r, v, err = s.reader.ReadExpected(r.PhysicalOffset, func(r commitlog.Record) bool { return r.StoreHost == host })
	}
	if err != nil {
		return nil, 0, err
	}
	defer v.Release()
	if r.StoreHost != host {
		return nil, 0, reader.ErrNotFound
	}
	return r.Message(), r.PhysicalOffset, nil
}

// MessageAt returns a copy of the message whose record starts at a physical offset. It returns rocketstore.ErrNotFound if no
// record starts there, and a [*mappedfile.CorruptError] if the record is damaged.
func (s *Store) MessageAt(offset int64) (*message.Message, error) {
	r, v, err := s.recordAt(offset)
	if err != nil {
		return nil, err
	}
	defer v.Release()
	return r.Message(), nil
}

// RawAt is MessageAt, but returns a copy of the record's stored bytes.
func (s *Store) RawAt(offset int64) ([]byte, error) {
	r, v, err := s.recordAt(offset)
	if err != nil {
		return nil, err
	}
	defer v.Release()
	return bytes.Clone(v.Bytes()[:r.Size]), nil
}

// recordAt reads the record at an untrusted physical offset.
func (s *Store) recordAt(offset int64) (commitlog.Record, mappedfile.View, error) {
	if s.closed.Load() {
		return commitlog.Record{}, mappedfile.View{}, mappedfile.ErrClosed
	}
	if start, _ := s.log.Bounds(); offset < start { // the offset may be from before a conversion
		var err error
		if offset, err = moved.Resolve(s.fsys, offset); err != nil {
			return commitlog.Record{}, mappedfile.View{}, err
		}
	}
	if s.isHeld(offset) {
		return commitlog.Record{}, mappedfile.View{}, reader.ErrNotFound
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	if dispatched := s.dispatch.Offset.Load(); offset > dispatched && s.writer.Uncounted() {
		if span, _ := batchlog.Around(s.log, nil, dispatched, offset); span.State == batchlog.Unfinished {
			return commitlog.Record{}, mappedfile.View{}, reader.ErrNotFound // a copy has only a part of its batch so far
		}
	}
	r, v, err := s.reader.Find(offset)
	if err == nil && s.removals.Hides(&r) {
		v.Release()
		return commitlog.Record{}, mappedfile.View{}, reader.ErrNotFound
	}
	return r, v, err
}

// isHeld reports whether readers must not see the record at a physical offset yet, because it waits for its sync.
func (s *Store) isHeld(offset int64) bool {
	if held, _ := s.log.Held(); offset < held {
		return false
	}
	s.dispatch.AwaitLoose(context.Background())
	held, _ := s.log.Held()
	return offset >= held
}

// Records yields copies of the whole log's records in order, while rocketstore.Store.Messages reads one queue. from is the physical offset
// at which the first record starts. It includes the store's own records, and the messages that rocketstore.Store.Trim and
// [Store.DeleteTopic] have removed. If [Store.Truncate] runs meanwhile, the last value is [ErrTruncated].
func (s *Store) Records(from int64) iter.Seq2[*commitlog.Record, error] {
	return func(yield func(*commitlog.Record, error) bool) {
		cuts := s.Truncations()
		s.dispatch.AwaitLoose(context.Background())
		for r, err := range s.reader.Records(from) {
			if s.Truncations() != cuts {
				break
			}
			if r != nil && !s.showsRecord(r) {
				break
			}
			if !yield(r, err) {
				return
			}
		}
		if s.Truncations() != cuts {
			yield(nil, ErrTruncated)
		}
	}
}

// showsRecord reports whether neither a record nor the batch that it begins waits for more bytes or for its sync.
func (s *Store) showsRecord(r *commitlog.Record) bool {
	end := r.PhysicalOffset + 1
	if span, ok := batchlog.Begin(r); ok && r.PhysicalOffset >= s.dispatch.Visibility.Horizon() {
		if err := span.Follow(s.log); span.State == batchlog.Unfinished && !errors.Is(err, mappedfile.ErrCorrupt) {
			return false
		}
		end = span.End
	}
	held, _ := s.log.Held()
	return end <= held
}
