package assembly

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// QueryRequest is rocketstore.QueryRequest.
type QueryRequest struct {
	Topic, Key string
	Begin, End int64
	Max        int
	ByTag      bool
}

var errNoTags = fmt.Errorf("%w: a query by tag needs the index of a store that RocketMQ 5.5 wrote; read the topic with a tag filter instead", errors.ErrUnsupported)

// Query is rocketstore.Store.Query.
func (s *Store) Query(ctx context.Context, req QueryRequest) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		if len(req.Topic) > names.MaxQueueTopic { // before it is copied into a key
			yield(commitlog.Record{}, s.CheckName(req.Topic, 0))
			return
		}
		empty := true
		for r, err := range s.query(ctx, req) {
			empty = false
			if !yield(r, err) {
				return
			}
		}
		if !empty { // the index may know a topic that has no queue
			return
		}
		if err := s.CheckName(req.Topic, 0); err != nil {
			yield(commitlog.Record{}, err)
		}
	}
}

// query is Query without the check of the topic.
func (s *Store) query(ctx context.Context, req QueryRequest) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		if err := s.WaitReadable(ctx); err != nil {
			goOn := yield(commitlog.Record{}, err)
			if !goOn || !errors.Is(err, syscall.ENOSPC) {
				return
			}
		}
		if req.ByTag && !s.dialect.IndexesTags {
			yield(commitlog.Record{}, errNoTags)
			return
		}
		if s.index == nil {
			return
		}
		if req.End == 0 {
			req.End = math.MaxInt64
		}
		given, seen, horizon := 0, make(map[int64]bool), s.dispatch.Visibility.Horizon()
		spans, places := s.compactedSpans(req.Topic), map[[2]int64]bool{}
		for at, err := range s.indexHits(&req) {
			if err == nil {
				if seen[at] || s.dispatch.Visibility.Hides(horizon, at) {
					continue
				}
			}
			seen[at] = true
			var r commitlog.Record
			var v mappedfile.View
			if err == nil {
				r, v, err = s.readInLog(at, req.hasKey)
				if errors.Is(err, commitlog.ErrMagic) || errors.Is(err, commitlog.ErrPlace) {
					continue // no record starts there any more; recovery has reported why
				}
			}
			if err == nil {
				r = r.Clone()
				v.Release()
			}
			switch {
			case errors.Is(err, mappedfile.ErrOutOfRange):
				continue
			case err != nil:
				r = commitlog.Record{}
			case !req.matches(&r), s.removals.Hides(&r):
				continue
			case s.InTiered(s.queues.Lookup(req.Topic, r.QueueID), r.QueueOffset):
				continue
			default:
				given++
				if spans != nil && r.SysFlag.Queued() { // a prepared message of 3.1 has no queue offset
					places[[2]int64{int64(r.QueueID), r.QueueOffset}] = true
				}
			}
			if !yield(r, err) {
				return
			}
			if req.Max > 0 && given >= req.Max {
				return
			}
		}
		if spans != nil {
			s.queryCompacted(ctx, &req, spans, max(0, req.Max-given), places, yield)
		} else if !req.ByTag {
			s.tiered.Query(req.Topic, req.Key, req.Begin, req.End, max(0, req.Max-given), yield)
		}
	}
}

// indexHits yields the physical offsets that the index and the kept files have for a request. It starts again after a truncation, which
// replaces index files.
func (s *Store) indexHits(req *QueryRequest) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		var hits reader.Hits
		key := req.Key
		if req.ByTag {
			key = index.TagPrefix + key
		}
		for before, now := -1, s.Truncations(); before != now; before, now = now, s.Truncations() {
			for hit, err := range s.index.Query(req.Topic, key, req.Begin, req.End) {
				var goOn bool
				if start, _ := s.log.Bounds(); err == nil && hit.PhysicalOffset < start { // the kept files give all of those, in order
					continue
				}
				if err == nil {
					goOn = hits.Add(s.reader, hit.PhysicalOffset, yield)
				} else { // the earlier hits come before the error
					goOn = hits.Flush(s.reader, yield) && yield(-1, err)
				}
				if !goOn {
					return
				}
			}
			if !hits.Flush(s.reader, yield) {
				return
			}
		}
		s.keptHits(req.Topic, key)(yield)
	}
}

// readInLog is ReadExpected that returns mappedfile.ErrOutOfRange at the end of the log too.
func (s *Store) readInLog(offset int64, expected func(commitlog.Record) bool) (commitlog.Record, mappedfile.View, error) {
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	if _, end := s.log.Bounds(); offset >= end {
		return commitlog.Record{}, mappedfile.View{}, mappedfile.ErrOutOfRange
	}
	return s.reader.ReadExpected(offset, expected)
}

// matches reports whether r has the requested topic, key and store time.
func (req *QueryRequest) matches(r *commitlog.Record) bool {
	return req.Begin <= r.StoreTimestamp && r.StoreTimestamp <= req.End && req.hasKey(*r)
}

// hasKey reports whether r has the requested topic and key.
func (req *QueryRequest) hasKey(r commitlog.Record) bool {
	if string(r.Topic) != req.Topic {
		return false
	}
	if req.ByTag {
		return string(message.Lookup(r.Properties, message.PropertyTags)) == req.Key
	}
	if string(message.Lookup(r.Properties, message.PropertyUniqueKey)) == req.Key {
		return true
	}
	for word := range bytes.SplitSeq(message.Lookup(r.Properties, message.PropertyKeys), []byte{' '}) {
		if string(word) == req.Key {
			return true
		}
	}
	return false
}

// IndexEnd returns the store time (ms) and physical offset of the newest message in the key index, or zeros.
func (s *Store) IndexEnd() (storeTime, physicalOffset int64) {
	if s.index == nil {
		return 0, 0
	}
	for _, f := range slices.Backward(s.index.Files()) {
		if f.Damaged == nil && f.Header.Keys() > 0 {
			return f.Header.EndTimestamp, f.Header.EndOffset
		}
	}
	return 0, 0
}
