package reader

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/pagecache"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Reading ahead ends at the first of these limits.
const (
	aheadRanges = 192     // separate reads from the disk
	aheadBytes  = 4 << 20 // of the log
	aheadUnits  = 16 << 10
)

// Cold reports whether a record is neither cached nor on its way from the disk.
func (rd *Reader) Cold(p commitlog.Place) bool { return rd.log.Queue().Cold(p.Offset, int(p.Size)) }

func placeOf(u *consumequeue.Unit) commitlog.Place {
	return commitlog.Place{Offset: u.PhysicalOffset, Size: u.Size}
}

// ReadAhead announces the records of a queue from an offset on, if the reader seems to go through the queue. A reader with
// a filter passes the tags codes that it wants.
func (rd *Reader) ReadAhead(q *consumequeue.Queue, at int64, tags []int64) {
	if before, err := q.Get(at - 1); tags == nil && (err != nil || rd.Cold(placeOf(&before))) {
		return
	}
	p := plans.Get().(*plan)
	p.log, p.ranges = rd.log.Queue(), p.ranges[:0]
	p.fill(q, at, tags)
	if len(p.ranges) <= ownRanges {
		p.users.Store(1)
		p.run(p.ranges)
		return
	}
	p.users.Store(2)
	go p.run(p.ranges[ownRanges:])
	p.run(p.ranges[:ownRanges])
}

// ownRanges is how many ranges a reader announces itself. Announcing takes twice as long as reading, so another goroutine
// does the rest meanwhile. A reader that overtakes it finds cold records, and announces them.
const ownRanges = aheadRanges / 3

// plan lists the ranges of the log that a reader needs next.
type plan struct {
	log    *mappedfile.Queue
	ranges []commitlog.Place
	users  atomic.Int32 // the last one returns the plan to the pool
}

var plans = sync.Pool{New: func() any { return new(plan) }}

// Announce adds a range.
func (p *plan) Announce(off int64, n int) {
	p.ranges = append(p.ranges, commitlog.Place{Offset: off, Size: int32(n)})
}

func (p *plan) run(ranges []commitlog.Place) {
	for _, r := range ranges {
		p.log.Announce(r.Offset, int(r.Size))
	}
	if p.users.Add(-1) == 0 {
		p.log = nil
		plans.Put(p)
	}
}

func (p *plan) fill(q *consumequeue.Queue, at int64, tags []int64) {
	var units [64]consumequeue.Unit
	ranges := pagecache.Ranges{To: p}
	defer ranges.Flush()
	for end, n := at+aheadUnits, -1; at < end && n != 0; at += int64(n) {
		n, _ = q.Read(at, units[:]) // the read of that unit reports a failure
		for _, u := range units[:n] {
			if u.Valid() && !u.IsFiller() && (tags == nil || slices.Contains(tags, u.TagsCode)) {
				if ranges.Add(u.PhysicalOffset, u.Size); ranges.Count >= aheadRanges || ranges.Bytes >= aheadBytes {
					return
				}
			}
		}
	}
}

// announce starts to read records, which are given newest first.
func (rd *Reader) announce(places ...commitlog.Place) {
	ranges := pagecache.Ranges{To: rd.log.Queue()}
	for _, p := range slices.Backward(places) {
		ranges.Add(p.Offset, p.Size)
	}
	ranges.Flush()
}

// Hits passes on the physical offsets that a key query finds, newest first. From a cold one on it holds some back, so that
// the disk reads their records together. It holds twice as many each time, because the caller may want only the first.
type Hits struct {
	held []commitlog.Place
	most int   // to hold
	size int32 // of a recent record, because the index has no sizes
}

// Add passes an offset to yield, now or later. It returns false once yield has.
func (h *Hits) Add(rd *Reader, offset int64, yield func(int64, error) bool) bool {
	p := commitlog.Place{Offset: offset, Size: max(h.size, 1)}
	if len(h.held) == 0 && !rd.Cold(p) {
		return yield(offset, nil)
	}
	h.held = append(h.held, p)
	return len(h.held) < h.most || h.Flush(rd, yield)
}

// Flush passes on the offsets that are held back. It returns false once yield has.
func (h *Hits) Flush(rd *Reader, yield func(int64, error) bool) bool {
	places := h.held
	if len(places) == 0 {
		return true
	}
	rd.announce(places...)
	for _, p := range places {
		if !yield(p.Offset, nil) {
			return false
		}
	}
	h.size = aheadBytes
	for _, p := range places[:min(len(places), 4)] { // the least of a few, so that one large record does not count for all
		header, _ := rd.log.Peek(p.Offset) // a wrong size only costs time
		h.size = max(min(h.size, header.Size), 1)
	}
	h.held, h.most = places[:0], min(2*len(places), aheadRanges, aheadBytes/int(h.size))
	return true
}
