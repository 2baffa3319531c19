package reader

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
	"github.com/rocketstore/rocketstore/mappedfile"
)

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

// ownRanges is how many ranges a reader announces itself.
const ownRanges = 64

// start shares the work with another goroutine, because announcing a record takes more processor time than
// reading it. A reader that overtakes that goroutine finds cold records, and plans again.
func (p *plan) start() {
	own := min(len(p.ranges), ownRanges)
	p.users.Store(1)
	if own < len(p.ranges) {
		p.users.Add(1)
		go p.run(p.ranges[own:])
	}
	p.run(p.ranges[:own])
}

func (p *plan) run(ranges []commitlog.Place) {
	for i, r := range ranges {
		p.log.Announce(r.Offset, int(r.Size))
		if i%32 == 31 {
			runtime.Gosched() // with two processors, puts would wait for the whole plan
		}
	}
	if p.users.Add(-1) == 0 {
		p.log = nil
		plans.Put(p)
	}
}

// fill lists at most so many ranges from a queue offset on, and returns where they are.
func (p *plan) fill(q *consumequeue.Queue, at int64, tags []int64, most int) spot {
	var units [64]consumequeue.Unit
	ranges := pagecache.Ranges{To: p}
scan:
	for end, n := at+aheadUnits, -1; at < end && n != 0; at += int64(n) {
		n, _ = q.Read(at, units[:]) // the read of that unit reports a failure
		for _, u := range units[:n] {
			if !u.Valid() || u.IsFiller() {
				continue
			}
			if tags == nil || slices.Contains(tags, u.TagsCode) {
				ranges.Add(u.PhysicalOffset, u.Size)
				if ranges.Count >= most || ranges.Bytes >= aheadBytes {
					break scan
				}
			}
		}
	}
	ranges.Flush()
	if ranges.Count == 0 {
		return spot{}
	}
	from, to := p.ranges[0].Offset, p.ranges[ranges.Count-1].Offset
	return spot{from: from, to: to, queue: q, share: float64(ranges.Bytes) / float64(max(to-from, 1))}
}
