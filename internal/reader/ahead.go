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

const (
	// tightRanges replaces aheadRanges where more would leave the cache before they are read.
	tightRanges = 32
	// maxStride is the most bytes of the log that one get of a crowd's leader has read whole.
	maxStride = 64 << 20
)

// Cold reports whether a record is neither cached nor on its way from the disk.
func (rd *Reader) Cold(p commitlog.Place) bool { return rd.log.Queue().Cold(p.Offset, int(p.Size)) }

func placeOf(u *consumequeue.Unit) commitlog.Place {
	return commitlog.Place{Offset: u.PhysicalOffset, Size: u.Size}
}

// LastCold returns the physical offset of the last cold record at places, or -1. Past the records that have been read ahead
// it tests only the last place, because there the cache is hardly ever in pieces.
func (rd *Reader) LastCold(places []commitlog.Place) int64 {
	for _, p := range slices.Backward(places) {
		if rd.Cold(p) {
			return p.Offset
		}
		if p.Offset >= rd.aheadEnd.Load() {
			break
		}
	}
	return -1
}

// ReadAhead announces the records of a queue from an offset on, for a reader that needs the one at the physical offset cold.
// It does nothing unless the reader seems to go through the queue. A reader with a filter passes the tags codes that it wants.
func (rd *Reader) ReadAhead(q *consumequeue.Queue, at, cold int64, tags []int64) {
	log := rd.log.Queue()
	before, err := q.Get(at - 1)
	if tags == nil && (err != nil || rd.Cold(placeOf(&before))) {
		return
	}
	if err == nil && cold-before.PhysicalOffset < maxStride && rd.crowds.follow(cold) {
		log.Announce(before.PhysicalOffset, int(max(cold-before.PhysicalOffset, 0))+aheadBytes)
		return
	}
	p := plans.Get().(*plan)
	p.log, p.ranges = log, p.ranges[:0]
	s := p.fill(q, at, tags)
	if s.cold = cold; rd.crowds.join(s, func(offset int64) bool { return log.Cold(offset, 1) }) {
		p.ranges = p.ranges[:min(len(p.ranges), tightRanges)]
	}
	rd.aheadEnd.Store(max(rd.aheadEnd.Load(), s.to))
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

// fill lists the ranges from a queue offset on, and returns where they are.
func (p *plan) fill(q *consumequeue.Queue, at int64, tags []int64) spot {
	var units [64]consumequeue.Unit
	ranges := pagecache.Ranges{To: p}
scan:
	for end, n := at+aheadUnits, -1; at < end && n != 0; at += int64(n) {
		n, _ = q.Read(at, units[:]) // the read of that unit reports a failure
		for _, u := range units[:n] {
			if u.Valid() && !u.IsFiller() && (tags == nil || slices.Contains(tags, u.TagsCode)) {
				if ranges.Add(u.PhysicalOffset, u.Size); ranges.Count >= aheadRanges || ranges.Bytes >= aheadBytes {
					break scan
				}
			}
		}
	}
	if ranges.Flush(); ranges.Count == 0 {
		return spot{}
	}
	from, to := p.ranges[0].Offset, p.ranges[ranges.Count-1].Offset
	return spot{from: from, to: to, queue: q, share: float64(ranges.Bytes) / float64(max(to-from, 1))}
}

// announce starts to read records, which are given newest first.
func (rd *Reader) announce(places ...commitlog.Place) {
	ranges := pagecache.Ranges{To: rd.log.Queue()}
	for _, p := range slices.Backward(places) {
		ranges.Add(p.Offset, p.Size)
	}
	ranges.Flush()
}
