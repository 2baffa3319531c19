package compactor

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/keyindex"
)

// The index is extended when it lacks this many records or bytes. The first search after a start reads no more than that.
const (
	indexEveryRecords = 1 << 16
	indexEveryBytes   = 32 << 20
)

// unknownKey stands for the key of a record that is too damaged to tell.
var unknownKey keyindex.Hash

func hashOf(e *compactlog.Entry) keyindex.Hash {
	if key := compactlog.Key(&e.Record); key != nil {
		return keyindex.HashOf(key)
	}
	return unknownKey
}

func deletes(e *compactlog.Entry) bool { return e.Err == nil && len(e.Record.Body) == 0 }

// recentKeys holds the last offsets of the keys that follow the index. Only searches fill it.
type recentKeys struct {
	offsets map[keyindex.Hash]int64
	end     int64
	ignores bool // the index is damaged, so offsets begins at 0
}

// loadIndexes opens the runs that still describe the log.
func (q *queue) loadIndexes() error {
	describes := func(s keyindex.Span) bool { return s.To <= q.copied() && s.Witness == q.witness(s.To) }
	return errors.Join(q.index.Load(describes), q.words.Load(describes))
}

// truncateIndexes durably drops the runs that reach past a queue offset.
func (q *queue) truncateIndexes(at int64) error {
	return errors.Join(q.index.Truncate(at), q.words.Truncate(at))
}

// changeIndex keeps searches away during a change. The caller holds rewriting.
func (q *queue) changeIndex(ctx context.Context, change func() error) error {
	return q.keys.Do(ctx, func() error {
		q.recent = recentKeys{}
		return change()
	})
}

// extendIndex adds the newer copies to the index, if they are many. The caller holds rewriting.
func (q *queue) extendIndex(ctx context.Context) error {
	if q.badIndex.Swap(false) {
		if err := q.changeIndex(ctx, func() error { return q.index.Truncate(0) }); err != nil {
			return err
		}
	}
	if records, bytes := q.unindexed(); records < indexEveryRecords && bytes < indexEveryBytes {
		return nil
	}
	b := q.index.NewBuilder()
	defer b.Discard()
	run, _, err := q.sortKeys(ctx, b, q.index.End(), q.copied(), &tally{from: math.MaxInt64})
	if err != nil {
		q.badIndex.Store(errors.Is(err, keyindex.ErrDamaged))
		return err
	}
	return q.changeIndex(ctx, func() error { return q.index.Add(run) })
}

// unindexed estimates the copies that follow the index.
func (q *queue) unindexed() (records, bytes int64) {
	return copiesFrom(q.log.Files(), q.index.End())
}

// Prepare builds the index of a large queue that has none, so that Last need not keep all keys in memory.
func (s *Service) Prepare(ctx context.Context, of *consumequeue.Queue) {
	const many = 16 * indexEveryRecords
	if q := s.queueOf(of); !s.opts.ReadOnly && q.index.End() == 0 && q.copied() > many {
		if records, _ := q.unindexed(); records > many {
			_ = s.rewriting.Do(ctx, func() error { return q.extendIndex(ctx) }) // Last works without it
		}
	}
}

// Last returns a copy of a key's newest record, unless that deletes the key.
func (s *Service) Last(ctx context.Context, of *consumequeue.Queue, key string) (r commitlog.Record, ok bool, err error) {
	q, h := s.queueOf(of), keyindex.HashOf([]byte(key))
	err = q.keys.Do(ctx, func() (err error) {
		if r, ok, err = q.last(ctx, h); errors.Is(err, keyindex.ErrDamaged) {
			q.badIndex.Store(true)
			q.recent = recentKeys{ignores: true}
			r, ok, err = q.last(ctx, h)
		}
		return err
	})
	return r, ok, err
}

func (q *queue) last(ctx context.Context, h keyindex.Hash) (r commitlog.Record, ok bool, err error) {
	// A record that is gone was deleted, or a round has just dropped it for a newer one.
	for gone := int64(-1); ; {
		if err := q.trackRecent(ctx); err != nil {
			return r, false, err
		}
		at, err := q.find(h)
		unknown, failure := q.find(unknownKey)
		if err = cmp.Or(err, failure); err == nil && unknown > at { // that record may have had the key
			_, err = q.readKeyed(unknown, unknownKey)
		}
		if err != nil || at < 0 || at == gone {
			return r, false, err
		}
		if r, err = q.readKeyed(at, h); len(r.Body) > 0 {
			return r, true, nil
		} else if r.Size > 0 || err != nil {
			return commitlog.Record{}, false, err
		}
		gone = at
	}
}

// readKeyed returns a copy of the record that the index names, or an empty one if it is gone.
func (q *queue) readKeyed(at int64, h keyindex.Hash) (r commitlog.Record, err error) {
	scanErr := q.scan(at, at+1, 1, func(e *compactlog.Entry) bool {
		if err = e.Err; err == nil && hashOf(e) != h {
			err = keyindex.ErrDamaged
		} else if err == nil {
			r = e.Record.Clone()
		}
		return false
	})
	return r, cmp.Or(err, scanErr)
}

func (q *queue) find(h keyindex.Hash) (int64, error) {
	if at, ok := q.recent.offsets[h]; ok {
		return at, nil
	} else if q.recent.ignores {
		return -1, nil
	}
	return q.index.Find(h)
}

// trackRecent reads the keys that have arrived since the last search.
func (q *queue) trackRecent(ctx context.Context) error {
	recent := &q.recent
	if recent.offsets == nil {
		recent.offsets = map[keyindex.Hash]int64{}
		if !recent.ignores {
			recent.end = q.index.End()
		}
	}
	_, end := q.Widen(q.logged())
	err := q.scan(recent.end, end, 0, func(e *compactlog.Entry) bool {
		recent.offsets[hashOf(e)], recent.end = e.QueueOffset, e.QueueOffset+1
		return ctx.Err() == nil
	})
	return cmp.Or(err, q.stopped(ctx))
}
