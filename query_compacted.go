package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
)

// The size of one read of a compaction log during a query.
const (
	queriedRecords = 1024
	queriedBytes   = 512 << 10
)

// queryCompacted yields up to limit matches that only the compaction logs have, newest first. 0 means no limit.
// given holds the queue ids and offsets of the matches from the commit log, which may have expired since.
func (s *Store) queryCompacted(ctx context.Context, req *QueryRequest, limit int, given map[[2]int64]bool, yield func(commitlog.Record, error) bool) {
	var found []commitlog.Record
	keepNewest := func() {
		slices.SortFunc(found, func(a, b commitlog.Record) int {
			return cmp.Or(cmp.Compare(b.StoreTimestamp, a.StoreTimestamp), cmp.Compare(b.QueueOffset, a.QueueOffset))
		})
		if limit > 0 {
			found = found[:min(limit, len(found))]
		}
	}
	for _, q := range slices.Collect(s.queues.Queues(req.Topic)) {
		for r, err := range s.beforeLog(ctx, q) {
			if err != nil && (!yield(commitlog.Record{}, err) || ctx.Err() != nil) {
				return
			}
			if err == nil && req.matches(r) && !given[[2]int64{int64(r.QueueID), r.QueueOffset}] {
				if found = append(found, r.Clone()); limit > 0 && len(found)/2 > limit {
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

// beforeLog yields the archived records of a queue that the commit log no longer has. Each is valid until the next.
func (s *Store) beforeLog(ctx context.Context, q *consumequeue.Queue) iter.Seq2[*commitlog.Record, error] {
	return func(yield func(*commitlog.Record, error) bool) {
		a := s.archiveOf(q)
		if a == nil {
			return
		}
		var b archive.Batch
		first, end := s.inLog(q)
		logStart, _ := s.log.Bounds()
		if kept, err := q.MinFor(logStart); err == nil { // retention moves the start of the queue after that of the log
			first = max(first, min(kept, end))
		} else if !yield(nil, err) {
			return
		}
		for at, _ := a.Widen(first, end); at < first; {
			b.Reset(queriedRecords, queriedBytes, nil)
			next, err := a.Read(at, first, &b)
			for i := range b.Records {
				if !yield(&b.Records[i], nil) {
					return
				}
			}
			if at, err = next, cmp.Or(ctx.Err(), err); err != nil {
				if at++; !yield(nil, err) || !errors.Is(err, ErrCorrupt) {
					return
				}
			}
		}
	}
}
