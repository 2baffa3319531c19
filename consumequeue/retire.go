package consumequeue

import (
	"fmt"
	"math"
	"path"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Retire removes all files of a queue, the oldest first, then its folder, and the topic's folder if it is empty. It is for
// a queue whose records are all gone from the log. The queue stays in the table and continues at the offset where it ended.
// After the store is opened again, it does so only if [Queue.Resume] sets that offset.
func (q *Queue) Retire() error {
	if err := q.load(); err != nil {
		return err
	}
	end := q.max.Load()
	if q.table.opts.ReadOnly {
		return q.fail(end, mappedfile.ErrReadOnly)
	}
	q.edges.Store(nil)
	q.min.Store(end)
	err := q.segs.Clear(q.segmentOf(end))
	if len(q.segs.Segments()) == 0 { // also after a failure, so that the next unit begins a new file
		q.files, q.short = false, false
	}
	q.leftovers = err != nil
	if err != nil {
		q.markDirty() // the files may come back after a power cut, so the next sync must not succeed
		return q.fail(end, err)
	}
	_, err = q.table.removeIfEmpty(path.Dir(q.dir))
	return err
}

// removeLeftovers removes the files that have left the queue, but could not be removed then.
func (q *Queue) removeLeftovers() (err error) {
	if q.leftovers {
		_, err = q.segs.DeleteBefore(0)
		q.leftovers = err != nil
	}
	return err
}

// Resume makes a queue without files continue at a queue offset, as it did before [Queue.Retire]. If other goroutines put
// messages at the same time, the caller holds the lock that protects NextOffset.
func (q *Queue) Resume(index int64) error {
	q.loadMu.Lock()
	defer q.loadMu.Unlock()
	hasFiles := q.files && !q.table.inMemory // an overlay hides them
	if hasFiles || index < 0 || index > math.MaxInt64/UnitSize-1 {
		return fmt.Errorf("resume queue %s/%d at %d: %w", q.topic, q.id, index, mappedfile.ErrOutOfRange)
	}
	if q.table.inMemory {
		q.overlay = &overlay{from: index}
	} else if err := q.segs.Begin(q.segmentOf(index)); err != nil {
		return q.fail(index, err)
	}
	q.edges.Store(nil)
	q.min.Store(index)
	q.max.Store(index)
	q.loaded.Store(true)
	q.markGrown()
	q.next.Store(index)
	q.reserved.Store(0)
	return nil
}

// segmentOf returns the byte at which the file that holds a unit begins.
func (q *Queue) segmentOf(index int64) int64 {
	return index*UnitSize - index*UnitSize%q.segs.SegmentSize()
}

// DeletableBefore lists the files that [Queue.DeleteBefore] would remove. It may run at the same time as reading methods.
func (q *Queue) DeletableBefore(logMin int64) ([]mappedfile.SegmentInfo, error) {
	if err := q.load(); err != nil {
		return nil, err
	}
	segments := q.segs.Segments()
	keep := 0
	for ; keep < len(segments)-1; keep++ {
		s := segments[keep]
		first := s.Start / UnitSize
		u, ok, err := q.lastReal(first, min(first+s.Length/UnitSize, q.max.Load()))
		if err != nil {
			return nil, err
		}
		hasRoom := first+s.Length/UnitSize > q.max.Load()
		pointsIntoLog := ok && u.PhysicalOffset >= logMin
		if hasRoom || pointsIntoLog {
			break
		}
	}
	return segments[:keep], nil
}
