package check

import (
	"bytes"
	"os"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

// coverage tells whether the destroyed messages that a check has counted fill the damaged ranges of the log. If they do, the count
// is exact. Otherwise the remaining bytes may have held more messages.
//
// Say that the bytes 1000 to 5000 are damaged, and units point to records of 1000 bytes at 1000, 2000 and 4000. Then 1000 bytes are
// unexplained: the record at 3000 was in a queue that is lost too, or was a prepared message of 3.1, which has no unit.
//
// A segment ends with a blank, which has no unit either. So the bytes after its last known record are only doubtful.
type coverage struct {
	segmentSize int64
	ranges      []coveredRange // ascending and apart
	counted     map[int64]bool // the first known records, because a redo log names the commits a second time
}

// maxCounted limits the memory of a coverage.
const maxCounted = 1 << 16

type coveredRange struct {
	from, to int64
	covered  int64           // bytes of the known records
	lastEnd  map[int64]int64 // the end of the last known record, by the start of its segment
}

// writtenDamage returns the ranges that have held records: the damaged ones, and a lost end. It leaves out the unused rest of the last
// segment, which the scan takes for a part of a torn record.
func (l *checkedLog) writtenDamage() []finding.Finding {
	all := slices.Clone(l.damaged)
	for i, f := range all {
		if f.To > l.stats.LogEnd && l.segmentSize > 0 && f.To%l.segmentSize == 0 && f.To-f.From <= l.segmentSize {
			all[i].To = l.writtenEnd(f)
		}
	}
	if l.claimedEnd > l.stats.LogEnd {
		all = append(all, finding.Finding{Severity: finding.Error, From: l.stats.LogEnd, To: l.claimedEnd})
	}
	return all
}

// writtenEnd returns the physical offset after the last byte of a damaged range that is not zero. It reads forward, as an archive needs.
// A range that cannot be read counts whole.
func (l *checkedLog) writtenEnd(f finding.Finding) int64 {
	file, err := l.dir.Mapped().OpenFile(f.File, os.O_RDONLY, 0)
	if err != nil {
		return f.To
	}
	defer func() { _ = file.Close() }() // only read
	end, b := f.From, make([]byte, min(1<<18, f.To-f.From))
	for at := f.From; at < f.To; at += int64(len(b)) {
		b = b[:min(int64(len(b)), f.To-at)]
		if n, _ := file.ReadAt(b, at%l.segmentSize); n < len(b) {
			return f.To
		}
		if !sparse.AllZero(b) {
			end = at + int64(len(bytes.TrimRight(b, "\x00")))
		}
	}
	return end
}

// newCoverage takes the ranges that are damaged or missing now. Those that a repair has replaced have no severity.
func newCoverage(damaged []finding.Finding, segmentSize int64) *coverage {
	var all []coveredRange
	for _, f := range damaged {
		if f.Severity == finding.Error || f.Severity == finding.Warning {
			all = append(all, coveredRange{from: f.From, to: f.To, lastEnd: map[int64]int64{}})
		}
	}
	sort.Slice(all, func(i, j int) bool { return all[i].from < all[j].from })
	c := &coverage{segmentSize: max(segmentSize, 1), counted: map[int64]bool{}}
	for _, r := range all {
		if n := len(c.ranges); n > 0 && r.from <= c.ranges[n-1].to {
			c.ranges[n-1].to = max(c.ranges[n-1].to, r.to)
		} else {
			c.ranges = append(c.ranges, r)
		}
	}
	return c
}

// between returns the ranges that overlap [from, to).
func (c *coverage) between(from, to int64) []coveredRange {
	first := sort.Search(len(c.ranges), func(i int) bool { return c.ranges[i].to > from })
	end := sort.Search(len(c.ranges), func(i int) bool { return c.ranges[i].from >= to })
	return c.ranges[first:max(first, end)]
}

// add accounts for a destroyed record. Call it once for each.
func (c *coverage) add(at int64, size int32) {
	found := c.between(at, at+1)
	if len(found) == 0 {
		return
	}
	if len(c.counted) < maxCounted {
		c.counted[at] = true
	}
	r, segment := &found[0], at-at%c.segmentSize
	end := min(at+int64(size), r.to)
	r.covered += end - at
	r.lastEnd[segment] = max(r.lastEnd[segment], end)
}

// open returns the bytes of the ranges in [from, to) that no known record fills. A blank may fill the doubtful ones.
func (c *coverage) open(from, to int64) (unexplained, doubtful int64) {
	for _, r := range c.between(from, to) {
		blanks := c.roomForBlanks(&r)
		if n := r.to - r.from - r.covered - blanks; n >= commitlog.MinRecordSize {
			unexplained += n
		}
		if blanks >= commitlog.MinRecordSize {
			doubtful += blanks
		}
	}
	return unexplained, doubtful
}

// roomForBlanks returns the bytes between the last known record of each segment and its end.
func (c *coverage) roomForBlanks(r *coveredRange) (n int64) {
	for segment, end := range r.lastEnd {
		if segment+c.segmentSize <= r.to {
			n += max(0, segment+c.segmentSize-end)
		}
	}
	first := r.from - r.from%c.segmentSize
	_, hasRecord := r.lastEnd[first]
	if !hasRecord && r.from > first && first+c.segmentSize <= r.to { // its last record lies before the damage
		n += first + c.segmentSize - r.from
	}
	return n
}
