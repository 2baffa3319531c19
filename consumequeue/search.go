package consumequeue

import (
	"errors"
	"os"
	"path"
	"sort"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// MinFor returns the queue offset of the first unit whose record lies at or after logMin, the first byte of the commit log,
// or the end of the queue if there is none. Fillers count as before logMin. MinFor reads few units, however long the queue
// is.
func (q *Queue) MinFor(logMin int64) (int64, error) {
	if err := q.load(); err != nil {
		return 0, err
	}
	start, _ := q.segs.Bounds()
	first, end := start/UnitSize, q.max.Load()
	if q.overlay.covers(first) {
		first = q.overlay.from
	}
	if u, ok := q.edges.Load().unit(first); ok && first < end && u.real() && u.PhysicalOffset >= logMin {
		return first, nil
	}
	if at, ok := q.minUnmapped(first, end, logMin); ok {
		return at, nil
	}
	return q.search(first, end, logMin)
}

// minUnmapped is MinFor for the usual queue of a large store: one file that nobody has written since opening. Mapping it
// would cost several times as much as reading. It returns false for other queues, and if it meets a filler or an error.
func (q *Queue) minUnmapped(first, end, logMin int64) (at int64, ok bool) {
	e := q.edges.Load()
	if e == nil || e.first != first || e.last != end-1 || q.segs.Stats().Mapped > 0 {
		return 0, false
	}
	if e.tail.ordered && e.tail.reaches <= logMin && e.lastUnit.PhysicalOffset < logMin {
		return end, true
	}
	f, err := q.table.fsys.OpenFile(path.Join(q.dir, mappedfile.SegmentName(first*UnitSize)), os.O_RDONLY, 0)
	if err != nil {
		return 0, false
	}
	b, ok := make([]byte, UnitSize), true
	n := sort.Search(int(end-first), func(i int) bool {
		ok = ok && readZeroed(f, b, int64(i)*UnitSize) == nil && decode(b).real()
		return !ok || decode(b).PhysicalOffset >= logMin
	})
	return first + int64(n), f.Close() == nil && ok
}

// SetMin raises the first offset of [Queue.Bounds] to the result of [Queue.MinFor].
func (q *Queue) SetMin(logMin int64) error {
	first, err := q.MinFor(logMin)
	if err != nil {
		return err
	}
	q.min.Store(first)
	return nil
}

// search returns the first offset in [lo, hi) whose record lies at or after logMin, or hi. Fillers are skipped.
func (q *Queue) search(lo, hi, logMin int64) (int64, error) {
	best := hi
	for lo < hi {
		mid := lo + (hi-lo)/2
		at, u, err := q.nextReal(mid, hi)
		switch {
		case err != nil:
			return 0, err
		case at == hi: // nothing to go by from mid on
			hi = mid
		case u.PhysicalOffset >= logMin:
			best, hi = at, mid
		default:
			lo = at + 1
		}
	}
	return best, nil
}

// nextReal returns the first unit in [from, end) that is not a filler, or end if there is none. It skips missing files.
func (q *Queue) nextReal(from, end int64) (int64, Unit, error) {
	for from < end {
		var u Unit
		found, at := false, from
		err := q.withUnits(from, func(b []byte) error {
			for ; !found && at < end && len(b) >= UnitSize; b = b[UnitSize:] {
				if u = decode(b); u.real() {
					found = true
				} else {
					at++
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, mappedfile.ErrOutOfRange) {
			return 0, u, err
		}
		if found {
			return at, u, nil
		}
		if at == from { // in a gap
			at = q.segmentAfter(from)
		}
		from = at
	}
	return end, Unit{}, nil
}

// segmentAfter returns the offset of the first unit of the first file that starts after from.
func (q *Queue) segmentAfter(from int64) int64 {
	for _, s := range q.segs.Segments() {
		if start := s.Start / UnitSize; start > from && !q.overlay.covers(start) {
			return start
		}
	}
	if q.overlay != nil && q.overlay.from > from {
		return q.overlay.from
	}
	return 1<<63 - 1
}

// lastReal returns the last unit in [first, end) that is not a filler, and false if there is none.
func (q *Queue) lastReal(first, end int64) (last Unit, ok bool, err error) {
	if q.overlay != nil {
		last, ok = q.lastOverlaid(first, end)
		end = min(end, q.overlay.filesEnd)
	}
	segments := q.segs.Segments()
	for i := len(segments) - 1; i >= 0 && !ok && err == nil; i-- {
		start := segments[i].Start / UnitSize
		if start >= end || start+segments[i].Length/UnitSize <= first {
			continue
		}
		err = q.withSegment(segments[i].Start, func(b []byte) error {
			for k := min(int64(len(b)/UnitSize), end-start) - 1; k >= max(0, first-start) && !ok; k-- {
				last = decode(b[k*UnitSize:])
				ok = last.real()
			}
			return nil
		})
	}
	return last, ok, err
}

// DeleteBefore removes whole files, the oldest first, if the record of their last unit lies before logMin, the first byte
// of the commit log. It never removes the last file. It returns the names of the removed files. The first offset of the
// queue rises accordingly.
func (q *Queue) DeleteBefore(logMin int64) ([]string, error) {
	dead, err := q.DeletableBefore(logMin)
	if err != nil {
		return nil, err
	}
	if len(dead) == 0 {
		return nil, q.removeLeftovers()
	}
	keep := q.segs.Segments()[len(dead)].Start
	q.edges.Store(nil)
	if first := keep / UnitSize; q.min.Load() < first {
		q.min.Store(first)
	}
	names, err := q.segs.DeleteBefore(keep)
	q.leftovers = err != nil
	if err != nil {
		return names, q.fail(keep/UnitSize, err)
	}
	return names, nil
}

// withUnits calls f with the bytes from a unit to the end of its segment, or to the end of the queue.
func (q *Queue) withUnits(from int64, f func(b []byte) error) error {
	if q.overlay.covers(from) {
		b, err := q.overlaid(from)
		if err != nil {
			return err
		}
		return f(b)
	}
	defer q.unmapAgain()
	v, err := q.segs.ViewFrom(from * UnitSize)
	if err != nil {
		return q.fail(from, err)
	}
	defer v.Release()
	v.Load(0, UnitSize, nil)
	return mappedfile.Guard(v.File(), func() error { return f(q.overlay.inFiles(from, v.Bytes())) })
}

// withSegment calls f with the bytes of a whole file, and perhaps again: see [mappedfile.Queue.WithSegment].
func (q *Queue) withSegment(start int64, f func(b []byte) error) error {
	defer q.unmapAgain()
	err := q.segs.WithSegment(start, f)
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return q.fail(start/UnitSize, err)
	}
	return err
}
