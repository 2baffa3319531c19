package consumequeue

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"sort"
	"sync"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// stepBack is how many units before the end that the binary search found are read again: two pages. This finds zeros
// between the end and stale units after it if they are near.
const stepBack = 2 * mappedfile.PageSize / UnitSize

// searchBuffer holds the units that the search for an end reads at once.
type searchBuffer [stepBack * UnitSize]byte

var searchBuffers = sync.Pool{New: func() any { return new(searchBuffer) }} // see BenchmarkScale in package bench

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

// FindEndAfter is the thorough [Queue.FindEnd] for a caller who knows that the units of the records before a physical
// offset are durable. It reads only the later units, unless it finds one of them impossible.
func (q *Queue) FindEndAfter(durable int64) (int64, error) {
	if err := q.load(); err != nil {
		return 0, err
	}
	if e := q.edges.Load(); e != nil && e.last+1 == q.max.Load() && !q.untidy.Load() && q.inOrderSince(e.tail, durable) {
		return e.last + 1, nil
	}
	return q.findEndThoroughly()
}

// stretch describes consecutive units.
type stretch struct {
	from    int64 // queue offset of the first one
	ordered bool  // each points to a record that follows the record of the previous one
	// reaches is where the record of the second unit ends. The first proves nothing, because a torn unit can look old.
	reaches int64
}

func newStretch(from int64, b []byte) stretch {
	s := stretch{from: from, reaches: math.MaxInt64}
	for at, physical := 0, int64(0); at < len(b); at += UnitSize {
		u := decode(b[at:])
		if !u.real() || u.PhysicalOffset < physical {
			return s
		}
		physical = u.End()
		if at == UnitSize {
			s.reaches = physical
		}
	}
	s.ordered = true
	return s
}

// inOrderSince reads backwards from s and reports whether the units are in order, back to a durable one or as far as
// the thorough search reads.
func (q *Queue) inOrderSince(s stretch, durable int64) bool {
	buffer := searchBuffers.Get().(*searchBuffer)
	defer searchBuffers.Put(buffer)
	start, _ := q.segs.Bounds()
	start = max(start, q.segmentOf(s.from)-(javaRecoverSegments-1)*q.segs.SegmentSize())
	for s.ordered && s.reaches > durable && s.from > start/UnitSize {
		to := s.from + 1 // stretches overlap by one unit
		from := max(start/UnitSize, to-stepBack)
		b := buffer[:(to-from)*UnitSize]
		if q.ReadRaw(from, b) != nil {
			return false
		}
		s = newStretch(from, b)
	}
	return s.ordered
}

// edges are what the search for the end saw of the last file that has units. Opening a store needs them for each queue;
// with edges it need not read the file again. They are dropped when units are changed, cut or deleted.
type edges struct {
	first, last         int64 // queue offsets; first is -1 if there are earlier files
	firstUnit, lastUnit Unit
	tail                stretch // ends with the last unit
	zerosFollow         bool    // the file has only zeros after the last unit, and there is no later file
}

// EndsCleanlyAt reports whether the files are known to hold only zeros from a queue offset on, so that
// [Queue.TruncateAfter] would change nothing.
func (q *Queue) EndsCleanlyAt(index int64) bool {
	e := q.edges.Load()
	return e != nil && e.zerosFollow && e.last+1 == index && q.max.Load() == index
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
		e, err := q.searchFile(s)
		switch {
		case err != nil:
			return 0, nil, fmt.Errorf("end of queue %s/%d: %w", q.topic, q.id, err)
		case e != nil:
			e.zerosFollow = e.zerosFollow && i == len(segments)-1 && s.Length == q.segs.SegmentSize()
			if i > 0 {
				e.first = -1
			}
			return e.last + 1, e, nil
		case i == 0:
			return s.Start / UnitSize, nil, nil
		}
	}
	return 0, nil, nil
}

// searchFile returns the edges of the units before the zeros of a file, or nil if there are no units.
func (q *Queue) searchFile(s mappedfile.SegmentInfo) (e *edges, err error) {
	if s.Length < UnitSize {
		return nil, nil
	}
	f, err := q.table.fsys.OpenFile(s.Name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buffer := searchBuffers.Get().(*searchBuffer)
	defer searchBuffers.Put(buffer)
	mappedfile.SetReadAhead(f, false)
	size := dataEnd(f, s.Length)
	search := endSearch{file: io.NewSectionReader(f, 0, size), b: buffer[:]}
	err = search.run(min(size/UnitSize+1, s.Length/UnitSize))
	if search.untidy {
		q.untidy.Store(true)
	}
	if search.end == 0 || err != nil {
		return nil, err
	}
	return search.edges(s.Start / UnitSize)
}

// endSearch finds the number of units in a file before its zeros.
type endSearch struct {
	file io.ReaderAt
	b    []byte // the units that were read last; it has room for stepBack units

	from, end int64 // the possible units at the start of b, counted from the start of the file
	untidy    bool  // other bytes than zeros follow near the end
	skipped   bool  // some bytes after the end were not read
}

// nearWindows is how often the search steps back over zeros before it bisects the file.
const nearWindows = 4

// run searches the first n units. Only holes may follow them.
func (s *endSearch) run(n int64) error {
	// The end is usually in the last pages that are not a hole.
	for range nearWindows {
		if err := s.readBefore(n); err != nil || s.from == 0 {
			return err
		}
		if s.end > s.from {
			return s.readBefore(s.end)
		}
		n = s.from
		if s.untidy {
			break
		}
	}
	var err error
	s.skipped = true
	border := sort.Search(int(n), func(i int) bool {
		if err == nil {
			err = readZeroed(s.file, s.b[:UnitSize], int64(i)*UnitSize)
		}
		return err != nil || mappedfile.AllZero(s.b[:UnitSize])
	})
	if err != nil {
		return err
	}
	return s.readBefore(int64(border))
}

// readBefore reads up to stepBack units before the unit to, and ends at the first impossible one.
func (s *endSearch) readBefore(to int64) error {
	s.from = max(0, to-stepBack)
	b := s.b[:(to-s.from)*UnitSize]
	if err := readZeroed(s.file, b, s.from*UnitSize); err != nil {
		return err
	}
	for s.end = s.from; s.end < to && decode(b).Valid(); b = b[UnitSize:] {
		s.end++
	}
	s.untidy = s.untidy || !mappedfile.AllZero(b)
	return nil
}

// edges returns the result for a file that begins at the queue offset start.
func (s *endSearch) edges(start int64) (*edges, error) {
	if s.from == s.end { // b begins after the last unit
		s.from--
		if err := readZeroed(s.file, s.b[:UnitSize], s.from*UnitSize); err != nil {
			return nil, err
		}
	}
	units := s.b[:(s.end-s.from)*UnitSize]
	e := &edges{
		first: start, last: start + s.end - 1, lastUnit: decode(units[len(units)-UnitSize:]),
		tail: newStretch(start+s.from, units), zerosFollow: !s.untidy && !s.skipped,
	}
	if s.from > 0 {
		if err := readZeroed(s.file, s.b[:UnitSize], 0); err != nil {
			return nil, err
		}
	}
	e.firstUnit = decode(s.b)
	return e, nil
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

// dataEnd returns a position after which a file has only holes.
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
	// Most queues fit one page or the blocks that are reserved first. For the others, double the step before halving it.
	const reserved = reserveStep / mappedfile.PageSize
	for _, pages := range []int64{1, reserved} {
		if empty(pages) {
			return min(pages*mappedfile.PageSize, size)
		}
	}
	lo, hi := int64(reserved), int64(2*reserved)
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
				goesBack := u.real() && u.PhysicalOffset < physical
				if !u.Valid() || goesBack {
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
		end = s.Start/UnitSize + good
		if good < n {
			break
		}
	}
	return end, nil
}
