package assembly

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// archiveSpan is a compacted queue with its bounds at the start of a query, or a part of that.
type archiveSpan struct {
	of         *consumequeue.Queue
	queue      archive.Queue
	first, end int64
}

// compactedSpans returns nil unless a topic has compacted queues. The spans overlap the commit log, because a repair may have
// taken a record from there, and left its copy.
func (s *Store) compactedSpans(topic string) (spans []archiveSpan) {
	if !s.encoder.Compacted.Has(topic) {
		return nil
	}
	for _, q := range slices.Collect(s.queues.Queues(topic)) {
		if a := s.ArchiveOf(q); a != nil {
			first, end := a.Widen(s.InLog(q))
			spans = append(spans, archiveSpan{q, a, first, end})
		}
	}
	return spans
}

// queryCompacted yields up to limit matches that only the compaction logs have, newest first. 0 means no limit.
// given holds the queue ids and offsets of the matches from the commit log, which may have expired since.
func (s *Store) queryCompacted(ctx context.Context, req *QueryRequest, spans []archiveSpan, limit int, given map[[2]int64]bool,
	yield func(commitlog.Record, error) bool,
) {
	var found []commitlog.Record
	keepNewest := func() {
		slices.SortFunc(found, func(a, b commitlog.Record) int {
			return cmp.Or(cmp.Compare(b.StoreTimestamp, a.StoreTimestamp), cmp.Compare(b.QueueOffset, a.QueueOffset))
		})
		if limit > 0 {
			found = found[:min(limit, len(found))]
		}
	}
	for span := range s.narrowed(req, spans) {
		for r, err := range span.records(ctx) {
			if err != nil {
				goOn := yield(commitlog.Record{}, err)
				if !goOn || ctx.Err() != nil {
					return
				}
				continue
			}
			if req.matches(r) && !given[[2]int64{int64(r.QueueID), r.QueueOffset}] {
				found = append(found, r.Clone())
				if limit > 0 && len(found)/2 > limit {
					keepNewest()
				}
			}
		}
	}
	keepNewest()
	for _, r := range found {
		if !yield(r, nil) {
			return
		}
	}
}

// narrowed yields the parts of the spans that may have a match: single records from the index, and all that follows the index.
func (s *Store) narrowed(req *QueryRequest, spans []archiveSpan) iter.Seq[archiveSpan] {
	if req.ByTag || req.Key == "" { // the index has no tags, and nothing for a missing UNIQ_KEY
		return slices.Values(spans)
	}
	return func(yield func(archiveSpan) bool) {
		for _, span := range spans {
			offsets, indexed := s.compactor.Candidates(span.of, req.Key)
			for _, at := range offsets {
				if !yield(span.within(at, at+1)) {
					return
				}
			}
			if !yield(span.within(indexed, span.end)) {
				return
			}
		}
	}
}

// within returns the part of the span between two queue offsets, which may be empty.
func (span archiveSpan) within(from, to int64) archiveSpan {
	span.first, span.end = max(span.first, from), min(span.end, to)
	return span
}

// records yields the records of the span. Each is valid until the next.
func (span archiveSpan) records(ctx context.Context) iter.Seq2[*commitlog.Record, error] {
	return func(yield func(*commitlog.Record, error) bool) {
		var b archive.Batch
		for at := span.first; at < span.end; {
			b.Reset(int(min(queriedRecords, span.end-at)), queriedBytes, nil)
			next, err := span.queue.Read(at, span.end, &b)
			for i := range b.Records {
				if !yield(&b.Records[i], nil) {
					return
				}
			}
			at, err = next, cmp.Or(ctx.Err(), err)
			if err != nil {
				at++
				if !yield(nil, err) || !errors.Is(err, mappedfile.ErrCorrupt) {
					return
				}
			}
		}
	}
}

// The size of one read of a compaction log during a query.
const (
	queriedRecords = 1024
	queriedBytes   = 512 << 10
)
