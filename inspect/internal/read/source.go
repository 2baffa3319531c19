package read

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect/internal/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Source is the state.Source of a directory. It finds records through their queues, or by a scan of the log.
type Source struct {
	// Log reads the records.
	Log RecordReader
	// ScanEnd is the physical offset where [Source.Scan] ended.
	ScanEnd int64

	dir     *Dir
	queues  map[names.Queue]*sourceQueue
	scanned bool
	err     error // the first failure to open a queue
}

type sourceQueue struct {
	first, end int64
	units      unitfile.Reader
	scanned    []scannedPlace // ascending
}

type scannedPlace struct{ queueOffset, physical int64 }

// Source returns a new source. It sees each queue as it is at its first use. Close it when done.
func (d *Dir) Source() *Source {
	return &Source{dir: d, Log: d.RecordReader(), queues: map[names.Queue]*sourceQueue{}}
}

// Scan makes the source use the log from a physical offset on, so that damaged or lagging queues do not matter. It then has
// only the topics that want accepts, and keeps 16 bytes for each of their records. Call it before the first read.
func (s *Source) Scan(ctx context.Context, from int64, want func(topic []byte) bool) error {
	s.scanned = true
	return s.dir.EachServed(ctx, from, func(r *LogRecord) {
		s.ScanEnd = r.PhysicalOffset + int64(r.Size)
		if !want(r.Topic) || !r.SysFlag.Queued() || !derive.InRange(r.QueueOffset) {
			return
		}
		q := s.queue(string(r.Topic), r.QueueID)
		switch n := len(q.scanned); {
		case r.QueueOffset < q.end:
			return
		case n == 0:
			q.first = r.QueueOffset
		case r.QueueOffset > q.end && !derive.HoleFits(r.QueueOffset-q.end, q.scanned[n-1].physical, r.PhysicalOffset):
			return
		}
		q.scanned, q.end = append(q.scanned, scannedPlace{r.QueueOffset, r.PhysicalOffset}), r.QueueOffset+1
	})
}

// Bounds implements state.Source. A queue that cannot be opened is empty, and [Source.Err] reports why.
func (s *Source) Bounds(topic string, id int32) (first, end int64) {
	q := s.queue(topic, id)
	return q.first, q.end
}

// Record implements state.Source. It treats a damaged record as gone.
func (s *Source) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	physical, ok, err := s.queue(topic, id).find(at)
	if !ok {
		return nil, cmp.Or(err, s.err)
	}
	r, err := s.Log.At(physical)
	if r == nil || string(r.Topic) != topic {
		return nil, err
	}
	return r, nil
}

// Err returns the first failure to open a queue.
func (s *Source) Err() error { return s.err }

// Close closes the open files.
func (s *Source) Close() {
	s.Log.Close()
	for _, q := range s.queues {
		q.units.Close()
	}
}

func (s *Source) queue(topic string, id int32) *sourceQueue {
	name := names.Queue{Topic: topic, ID: id}
	q := s.queues[name]
	if q == nil {
		q = &sourceQueue{}
		if s.queues[name] = q; !s.scanned {
			s.err = cmp.Or(s.err, q.open(s.dir, name))
		}
	}
	return q
}

func (q *sourceQueue) open(d *Dir, name names.Queue) (err error) {
	q.units, q.first, q.end, err = d.OpenQueue(name.Topic, name.ID)
	var room int64 // a misnamed file must not make a walk endless
	for _, seg := range q.units.Segments {
		room += seg.Length / consumequeue.UnitSize
	}
	q.end = min(q.end, q.first+room+derive.MaxHole)
	return err
}

func (q *sourceQueue) find(at int64) (physical int64, ok bool, err error) {
	if i, ok := slices.BinarySearchFunc(q.scanned, at, func(p scannedPlace, at int64) int { return cmp.Compare(p.queueOffset, at) }); ok {
		return q.scanned[i].physical, true, nil
	}
	u, ok, err := q.units.Unit(at)
	return u.PhysicalOffset, ok && u.Valid() && !u.IsFiller(), err
}
