package tiered

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
)

const unitSize = consumequeue.UnitSize

// Queue holds the uploaded messages of one queue.
type Queue struct {
	dir            *Dir
	name           Name
	records, units []File
	first, end     int64
	firstTime      int64        // store time of the first message
	floor          atomic.Int64 // only rises
	notices        []Notice

	mu    sync.Mutex
	marks []mark // sorted; places that walks have passed
}

func openQueue(d *Dir, n Name) (*Queue, error) {
	// A running broker writes records first, so the units are listed first.
	units, ofUnits, err := d.listChecked(folder{n, Units}, "the records are read without their units, which RocketMQ cannot do")
	if err != nil {
		return nil, err
	}
	records, ofRecords, err := d.listChecked(folder{n, Records}, "restore the file to read their messages")
	if err != nil {
		return nil, err
	}
	q := &Queue{dir: d, name: n, records: records, units: units, notices: append(ofRecords, ofUnits...)}
	c := q.cursor()
	defer c.release()
	if len(records) == 0 {
		_, q.end = q.unitBounds()
		q.first = q.end
		return q, nil
	}
	q.first = c.findFirst()
	q.end = c.findEnd()
	if l := d.listed[folder{n, Units}]; len(l) > 0 { // units and records expire separately
		q.first = min(max(q.first, l[0].start/unitSize), q.end)
	}
	if e := c.firstValid(q.first, q.end); e != nil {
		q.firstTime = e.Record.StoreTimestamp
	}
	if f := d.floors.of(n); q.firstTime <= f.Time {
		q.floor.Store(f.Offset)
	}
	return q, c.err
}

// Bounds returns the queue offsets of the first message and after the last. It leaves out what [FloorsFile] hides.
// Removals whose record is still in the commit log are for the caller to apply.
func (q *Queue) Bounds() (first, end int64) { return min(max(q.first, q.floor.Load()), q.end), q.end }

// Files lists the files of records and then those of units, without empty ones.
func (q *Queue) Files() []File { return slices.Concat(q.records, q.units) }

// Notices returns what opening has found. Only [Queue.Scan] finds damage inside the files.
func (q *Queue) Notices() []Notice { return q.notices }

func (q *Queue) unitBounds() (first, end int64) {
	if len(q.units) == 0 {
		return 0, 0
	}
	return q.units[0].Start / unitSize, q.units[len(q.units)-1].End() / unitSize
}

// timeAt returns the store time of the record at a position.
func (q *Queue) timeAt(position int64) (int64, bool) {
	c := q.cursor()
	defer c.release()
	ok := c.readAt(position)
	return c.entry.Record.StoreTimestamp, ok
}

// findFirst believes the first record if its unit or the next record agrees, since no CRC covers queue offsets.
func (c *cursor) findFirst() int64 {
	start, r := c.q.records[0].Start, &c.entry.Record
	if c.readAt(start) {
		first, after := r.QueueOffset, start+int64(r.Size)
		if u := c.unit(first); u.Valid() && u.PhysicalOffset == start {
			return first
		}
		if hasNext := c.readAt(after); hasNext && r.QueueOffset == first+1 { // r is the next record here
			return first
		}
	}
	first, end := c.q.unitBounds()
	if first = search(first, end, func(at int64) bool { return c.unit(at).PhysicalOffset >= start }); first < end {
		return first
	}
	first, seen := math.MaxInt64, 0
	c.walk(mark{position: start}, func(r *commitlog.Record, _ bool) bool {
		first, seen = min(first, r.QueueOffset), seen+1
		return seen < 2
	})
	if seen == 0 {
		return end
	}
	return first
}

// findEnd counts whole records without units, and units whose records are damaged or lost. The rest is a torn tail.
func (c *cursor) findEnd() int64 {
	q := c.q
	_, unitsEnd := q.unitBounds()
	last := q.records[len(q.records)-1]
	m := c.markBefore(unitsEnd)
	c.walk(m, func(r *commitlog.Record, inOrder bool) bool {
		if inOrder {
			m = mark{max(m.offset, offsetAfter(r)), r.PhysicalOffset + int64(r.Size)}
		}
		return true
	})
	written := max(last.End(), q.dir.listed.end(folder{q.name, Records}))
	end := search(m.offset, unitsEnd, func(at int64) bool {
		u := c.unit(at)
		return !u.Valid() || u.End() > written
	})
	if end > m.offset {
		m.position = c.unit(end - 1).End()
	}
	if rest := last.End() - m.position; rest > 0 {
		q.report(last, "the last %d bytes are not a whole record, as after an interrupted upload; they are ignored", rest)
	}
	if n := len(q.units); n == 0 {
		q.report(last, "the queue has no units, so RocketMQ does not serve these records")
	} else if f := q.units[n-1]; f.End() != end*unitSize {
		q.report(f, "the units end at position %d instead of %d, as after an interrupted upload; whole records count", f.End(), end*unitSize)
	}
	return end
}

func (q *Queue) report(f File, format string, args ...any) {
	q.notices = append(q.notices, Notice{File: q.dir.Show(f.Path), Text: fmt.Sprintf(format, args...)})
}

// StoreTime returns the queue offset and store time of the first undamaged message between two queue offsets, or the offset to.
func (q *Queue) StoreTime(from, to int64) (at, time int64, err error) {
	c := q.cursor()
	defer c.release()
	if e := c.firstValid(from, min(to, q.end)); e != nil {
		return max(from, e.QueueOffset), e.Record.StoreTimestamp, nil // a batch may begin earlier
	}
	return to, 0, c.err
}

// search is [sort.Search] for a range of offsets.
func search(from, to int64, reached func(int64) bool) int64 {
	for from < to {
		if middle := from + (to-from)/2; reached(middle) {
			to = middle
		} else {
			from = middle + 1
		}
	}
	return from
}

// fileAt returns the index of the last file that starts at or before a position, or -1.
func fileAt(files []File, position int64) int {
	return sort.Search(len(files), func(i int) bool { return files[i].Start > position }) - 1
}
