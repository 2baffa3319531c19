package reader

import (
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
	"github.com/rocketstore/rocketstore/internal/sys/prefetch"
)

// Reading ahead ends at the first of these limits.
const (
	aheadRanges = 128     // separate reads from the disk
	aheadBytes  = 4 << 20 // of the log
	aheadUnits  = 16 << 10
)

const (
	// steadyRanges replaces aheadRanges for a reader that has read half as many records.
	steadyRanges = 512
	// firstRanges replaces it until a reader has read that many.
	firstRanges = 8
	// tightRanges replaces it where more would leave the cache before they are read.
	tightRanges = 32
	// maxStride is the most bytes of the log that are read whole for one get in a crowd.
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
	before, goesOn := rd.cachedAt(q, at-1)
	if !goesOn && tags == nil {
		return
	}
	p := plans.Get().(*plan)
	p.log, p.ranges = rd.log.Queue(), p.ranges[:0]
	defer p.start()
	if stride := cold - before; stride > 0 && stride < maxStride && rd.crowds.follow(cold) {
		p.Announce(before, int(stride)+aheadBytes)
		return
	}
	most := aheadRanges
	if _, steady := rd.cachedAt(q, at-steadyRanges/2); steady {
		most = steadyRanges
	} else if _, begun := rd.cachedAt(q, at-firstRanges); !begun && tags == nil {
		most = firstRanges
	}
	s := p.fill(q, at, tags, most)
	s.cold = cold
	if rd.crowds.join(s, func(offset int64) bool { return p.log.Cold(offset, 1) }) {
		p.ranges = p.ranges[:min(len(p.ranges), tightRanges)]
	}
	rd.aheadEnd.Store(max(rd.aheadEnd.Load(), s.to))
}

// cachedAt returns the physical offset of the record at a queue offset, and whether it exists and is not cold.
func (rd *Reader) cachedAt(q *consumequeue.Queue, at int64) (int64, bool) {
	u, err := q.Get(at)
	return u.PhysicalOffset, err == nil && !rd.Cold(placeOf(&u))
}

// announce starts to read records, which are given newest first.
func (rd *Reader) announce(places ...commitlog.Place) {
	ranges := pagecache.Ranges{To: rd.log.Queue()}
	for _, p := range slices.Backward(places) {
		ranges.Add(p.Offset, p.Size)
	}
	ranges.Flush()
}

// Prefetch lets the processor fetch the next few records of a queue together, for a reader that takes them one by one and
// calls it for each. It never touches them, so it does not wait for the disk.
func (rd *Reader) Prefetch(q *consumequeue.Queue, at int64) {
	const records, each = 8, 2 << 10
	if at%records != 0 {
		return
	}
	var units [records]consumequeue.Unit
	n, _ := q.Read(at, units[:]) // the read reports a failure, here and below
	v, _ := rd.log.Queue().ViewFrom(units[0].PhysicalOffset)
	defer v.Release()
	for _, u := range units[:n] {
		if b, from := v.Bytes(), u.PhysicalOffset-units[0].PhysicalOffset; u.Valid() && from >= 0 && from < int64(len(b))-each {
			prefetch.Bytes(b[from:][:min(u.Size, each)])
		}
	}
}
