package consumequeue

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// stepBack is how many units before the end that the binary search found are read again: two pages. This finds zeros
// between the end and stale units after it if they are near.
const stepBack = 2 * mappedfile.PageSize / UnitSize

// searchBuffer holds the units that the search for an end reads at once.
type searchBuffer [stepBack * UnitSize]byte

// javaRecoverSegments is how many of a queue's last files Java's recovery reads.
const javaRecoverSegments = 3

// FindEnd returns the queue offset after the last written unit. It looks only at the files. A queue without files ends at
// 0.
//
// If thorough is false, FindEnd assumes that only zeros follow the units in the last file, as after a clean stop, and does
// a binary search. If thorough is true, it reads the last three files and ends at the first unit that is impossible, as
// Java's recovery does, or that points before the end of the previous unit's record. Such a unit is left over from before
// an earlier cut, because Java does not write zeros when it cuts.
func (q *Queue) FindEnd(thorough bool) (int64, error) {
	if thorough {
		return q.findEndThoroughly()
	}
	end, _, err := q.findEnd()
	return end, err
}

// edges are the first and the last unit of a queue when its end was searched. Opening a store needs them for each queue;
// with edges it need not read the file again. They are dropped when units are changed, cut or deleted.
type edges struct {
	first, last         int64 // queue offsets; -1: not known
	firstUnit, lastUnit Unit
}

// Untidy reports whether the search for the queue's end found bytes other than zeros after it. Readers ignore them, but
// they disturb other programs. [Queue.TruncateAfter] overwrites them with zeros.
func (q *Queue) Untidy() bool { return q.load() == nil && q.untidy.Load() }

// unit returns the unit at a queue offset, and false if edges does not have it.
func (e *edges) unit(index int64) (Unit, bool) {
	switch {
	case e == nil:
	case index == e.last:
		return e.lastUnit, true
	case index == e.first:
		return e.firstUnit, true
	}
	return Unit{}, false
}

// findEnd is the quick search. It reads the files instead of mapping them, because touching a sparse mapping fills the page
// cache with zeros. With 100 000 queues that would take most of the time of opening.
func (q *Queue) findEnd() (int64, *edges, error) {
	segments := q.segs.Segments()
	for i, s := range slices.Backward(segments) {
		start := s.Start / UnitSize
		e := &edges{first: -1, last: -1}
		end, err := q.searchFile(s, e)
		if err != nil {
			return 0, nil, fmt.Errorf("end of queue %s/%d: %w", q.topic, q.id, err)
		}
		if end == 0 && i > 0 {
			continue
		}
		if end > 0 {
			e.last = start + end - 1
		}
		if end > 0 && i == 0 {
			e.first = start
		}
		return start + end, e, nil
	}
	return 0, nil, nil
}

// searchFile returns the number of units in a file before its zeros, and stores the first and the last of them in e.
func (q *Queue) searchFile(s mappedfile.SegmentInfo, e *edges) (end int64, err error) {
	if s.Length < UnitSize {
		return 0, nil
	}
	f, err := q.table.fsys.OpenFile(s.Name, os.O_RDONLY, 0)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buffer := q.table.buffers.Get().(*searchBuffer)
	defer q.table.buffers.Put(buffer)
	b := buffer[:min(stepBack, s.Length/UnitSize)*UnitSize]
	from, end, untidy, err := searchEnd(f, b, s.Length)
	if untidy {
		q.untidy.Store(true)
	}
	if end == 0 || err != nil {
		return 0, err
	}
	if from == end { // b begins with the last unit
		from = end - 1
		if err := readZeroed(f, b[:UnitSize], from*UnitSize); err != nil {
			return 0, err
		}
	}
	e.lastUnit = decode(b[(end-1-from)*UnitSize:])
	if from > 0 {
		if err := readZeroed(f, b[:UnitSize], 0); err != nil {
			return 0, err
		}
	}
	e.firstUnit = decode(b)
	return end, nil
}

// searchEnd returns the number of units in a file before its zeros. It reads the units from from up to the end into b,
// which has room for stepBack units or for the whole file. Untidy reports whether other bytes than zeros follow near the
// end.
func searchEnd(f mappedfile.File, b []byte, size int64) (from, end int64, untidy bool, err error) {
	// The end is usually in the last pages that are not a hole.
	n := min(dataEnd(f, size)/UnitSize+1, size/UnitSize)
	from = max(0, n-stepBack)
	end, untidy, err = firstBad(f, b, from, n)
	if err != nil || from == 0 || end > from {
		return from, end, untidy, err
	}
	border := int64(sort.Search(int(from), func(i int) bool {
		if err == nil {
			err = readZeroed(f, b[:UnitSize], int64(i)*UnitSize)
		}
		return err != nil || mappedfile.AllZero(b[:UnitSize])
	}))
	if err != nil {
		return 0, 0, false, err
	}
	from = max(0, border-stepBack)
	end, more, err := firstBad(f, b, from, border)
	return from, end, untidy || more, err
}

// firstBad returns the first impossible unit of a file in [from, to), or to, and whether any byte from there on is not
// zero. b is a buffer for the units.
func firstBad(f io.ReaderAt, b []byte, from, to int64) (bad int64, untidy bool, err error) {
	b = b[:(to-from)*UnitSize]
	if err := readZeroed(f, b, from*UnitSize); err != nil {
		return 0, false, err
	}
	for ; from < to && decode(b).Valid(); b = b[UnitSize:] {
		from++
	}
	return from, !mappedfile.AllZero(b), nil
}

// readZeroed fills b from a file. Bytes after the end of the file count as zeros.
func readZeroed(f io.ReaderAt, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	clear(b[n:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// dataEnd returns a position after which a file has only holes, as exactly as the file system tells.
func dataEnd(f mappedfile.File, size int64) int64 {
	seeker, ok := f.(interface {
		NextData(off int64) (int64, bool)
	})
	if !ok {
		return size
	}
	empty := func(page int64) bool { // from the page on
		next, more := seeker.NextData(page * mappedfile.PageSize)
		return !more || next >= size
	}
	// Most queues are short: double the step before halving it.
	lo, hi := int64(0), int64(1)
	for hi*mappedfile.PageSize < size && !empty(hi) {
		lo, hi = hi, hi*2
	}
	hi = min(hi, (size+mappedfile.PageSize-1)/mappedfile.PageSize)
	page := lo + int64(sort.Search(int(hi-lo), func(i int) bool { return empty(lo + int64(i)) }))
	return min(page*mappedfile.PageSize, size)
}

func (q *Queue) findEndThoroughly() (int64, error) {
	segments := q.segs.Segments()
	if len(segments) == 0 {
		return 0, nil
	}
	end, physical := int64(0), int64(0)
	for _, s := range segments[max(0, len(segments)-javaRecoverSegments):] {
		good, n := int64(0), int64(0)
		err := q.withSegment(s.Start, func(b []byte) error {
			n = int64(len(b) / UnitSize)
			for ; good < n; good++ {
				u := decode(b[good*UnitSize:])
				if !u.Valid() || u.real() && u.PhysicalOffset < physical {
					break
				}
				if u.real() {
					physical = u.End()
				}
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
		if end = s.Start/UnitSize + good; good < n {
			break
		}
	}
	return end, nil
}
