package cut

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Queues are the queues of a store before a cut.
type Queues interface {
	state.Source
	// EndOf returns the queue offset at which a queue ends after the cut, or math.MaxInt64 if nothing shows that.
	EndOf(q names.Queue) int64
	// Oldest returns the queue offset of the oldest record that has not expired, even if it is removed or cut. The records that
	// are kept only for a service do not count.
	Oldest(q names.Queue) int64
	// FirstCut returns the queue offset of the first record that is cut, or math.MaxInt64.
	FirstCut(q names.Queue) int64
	// Err returns the first failure of the methods that return none.
	Err() error
}

// scannedQueues finds the queues in the log, because their files may be damaged too. It reads the log at its first use.
type scannedQueues struct {
	ctx     context.Context //nolint:containedctx // the methods of a source take none
	log     state.Log
	at, end int64
	firsts  map[names.Queue]int64
	damaged bool // so firsts may lack the first record of a queue

	queues   map[names.Queue]*scannedQueue
	cutUnits map[names.Queue]cutUnit // nil until it is needed
	err      error
}

type scannedQueue struct {
	first, kept, end int64   // queue offsets; kept is after the last record that stays
	places           []place // ascending; only in the topics that the store reads
}

type place struct{ queueOffset, physical int64 }

func (s *scannedQueues) queue(name names.Queue) *scannedQueue {
	if s.queues == nil {
		s.queues = map[names.Queue]*scannedQueue{}
		s.err = s.log.Walk(s.ctx)(0, s.end, s.add)
	}
	return s.queues[name]
}

func (s *scannedQueues) add(r *commitlog.Record) {
	if !r.SysFlag.Queued() || !derive.InRange(r.QueueOffset) {
		return
	}
	q, stays := s.queues[names.Queue{Topic: string(r.Topic), ID: r.QueueID}], r.PhysicalOffset < s.at
	restarts := q != nil && r.QueueOffset < q.first && stays // RocketMQ starts a deleted topic again at 0
	if q == nil || restarts {
		q = &scannedQueue{first: r.QueueOffset, kept: -1, end: r.QueueOffset}
		s.queues[names.Queue{Topic: string(r.Topic), ID: r.QueueID}] = q
	}
	if r.QueueOffset < q.end && !stays { // left over from a cut by RocketMQ
		return
	}
	q.end = r.QueueOffset + 1
	if stays {
		q.kept = q.end
	}
	if names.ReadByStore(string(r.Topic)) {
		n, _ := q.search(r.QueueOffset)
		q.places = append(q.places[:n], place{r.QueueOffset, r.PhysicalOffset})
	}
}

func (q *scannedQueue) search(at int64) (int, bool) {
	return slices.BinarySearchFunc(q.places, at, func(p place, at int64) int { return cmp.Compare(p.queueOffset, at) })
}

func (s *scannedQueues) Bounds(topic string, id int32) (first, end int64) {
	if q := s.queue(names.Queue{Topic: topic, ID: id}); q != nil {
		return q.first, q.end
	}
	return 0, 0
}

func (s *scannedQueues) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	if q := s.queue(names.Queue{Topic: topic, ID: id}); q != nil {
		if i, ok := q.search(at); ok {
			return s.log.RecordAt(q.places[i].physical)
		}
	}
	return nil, s.err
}

func (s *scannedQueues) EndOf(name names.Queue) int64 {
	if s.damaged {
		if q := s.queue(name); q != nil && q.kept >= 0 {
			return q.kept
		} else if s.log.Start() == 0 {
			return 0
		}
	}
	end, readable := s.firsts[name]
	if !readable {
		end = math.MaxInt64
	}
	// The files also show the records that go and are unreadable. If all earlier records have expired, nothing else shows the end.
	if u, ok := s.firstCutUnit(name); ok {
		return min(end, u.at)
	}
	return end
}

// cutUnit is the first unit of a queue that goes.
type cutUnit struct {
	at       int64
	afterGap bool // a filler precedes it
}

// firstCutUnit reads the files of the queues only where the log cannot tell. Files that cannot be read add nothing.
func (s *scannedQueues) firstCutUnit(name names.Queue) (cutUnit, bool) {
	if s.cutUnits == nil && s.damaged {
		s.cutUnits = firstUnitsFrom(s.log.FS, s.at)
	}
	u, ok := s.cutUnits[name]
	return u, ok
}

// firstUnitsFrom returns for each queue its first unit at or after a physical offset.
func firstUnitsFrom(fsys mappedfile.FS, physical int64) map[names.Queue]cutUnit {
	firsts := map[names.Queue]cutUnit{}
	id, err := derive.Identify(fsys)
	if err != nil {
		return firsts
	}
	table, err := consumequeue.OpenTable(fsys, layout.Queues, &consumequeue.Options{SegmentSize: id.Queue.Bytes, ReadOnly: true})
	if err != nil {
		return firsts
	}
	defer func() { _ = table.Close() }() // only read
	for q := range table.All() {
		at, err := q.MinFor(physical)
		if _, end := q.Bounds(); err == nil && at < end {
			before, err := q.Get(at - 1)
			firsts[names.Queue{Topic: q.Topic(), ID: q.ID()}] = cutUnit{at, err == nil && before.IsFiller()}
		}
	}
	return firsts
}

func (s *scannedQueues) Oldest(name names.Queue) int64 {
	if q := s.queue(name); q != nil && q.kept >= 0 {
		return q.first
	}
	return s.FirstCut(name)
}

func (s *scannedQueues) FirstCut(name names.Queue) int64 {
	end := s.EndOf(name)
	if end == math.MaxInt64 {
		return end
	}
	_, readable := s.firsts[name]
	switch u, ok := s.firstCutUnit(name); { // an earlier gap is not cut, and an archive may have the only copies of its messages
	case ok && u.afterGap:
		return max(end, u.at)
	case !ok && !readable:
		return max(end, s.savedEnd(name))
	}
	return end
}

// savedEnd returns the queue offset after the gap at the end of a queue, or 0. A file that cannot be read adds nothing.
func (s *scannedQueues) savedEnd(name names.Queue) int64 {
	saved, _ := ends.Load(s.log.FS)
	return saved.Next(name.Topic, name.ID)
}

func (s *scannedQueues) Err() error { return s.err }
