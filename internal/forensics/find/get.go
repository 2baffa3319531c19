package find

import (
	"context"
	"iter"
	"math"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/dledger"
	"github.com/rocketstore/rocketstore/internal/state/ages"
)

// ByPlace yields the record at a queue offset. If the unit is missing or wrong, it scans the log as far as o allows.
func ByPlace(ctx context.Context, d *read.Dir, topic string, queueID int32, queueOffset int64, o Options, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return func(yield func(read.LogRecord, error) bool) {
		if queueOffset < 0 || queueOffset == math.MaxInt64 {
			return
		}
		f := Filter{Topic: topic, Queue: &queueID, FromQueueOffset: queueOffset, ToQueueOffset: queueOffset + 1}
		newSearch(d, &f, o, report, yield).run(func(s *search) error {
			if d.HasPushdown() {
				return s.placeByPushdown(ctx)
			}
			u, ok, err := d.UnitCovering(ctx, topic, queueID, queueOffset)
			if err != nil && !yield(read.LogRecord{}, err) {
				return nil
			}
			if ok && u.Valid() && !u.IsFiller() {
				if r, ok, err := d.RecordAt(u.PhysicalOffset, report); err != nil || ok && Match(d, &f, &r) {
					return s.emit(r, err)
				}
			}
			return s.byScan(ctx, o.MaxScan)
		})
	}
}

// readWhole is the length in bytes up to which FromTime reads a whole log. That finds every record, whatever the clock did.
const readWhole = 64 << 20

// FromTime yields the records that match f and were stored at or after ms. In a long log it skips the segments before
// that time, going by their first records. It reads the whole log if those show a wrong clock. A record that is dated in the
// future counts with the time of the next one that is not.
func FromTime(ctx context.Context, d *read.Dir, ms int64, f Filter, report func(finding.Finding)) iter.Seq2[read.LogRecord, error] {
	return func(yield func(read.LogRecord, error) bool) {
		from, err := segmentBefore(d, ms, report)
		if err != nil {
			yield(read.LogRecord{}, err)
			return
		}
		f.Since = ms
		clock := ages.Since(ms, time.Now().UnixMilli()).Clock
		var next, nextTime int64 // the believed record after the last one that was not
		for r, err := range Narrow(d, &f).Log(ctx, read.LogRange{From: from}, report) {
			if err == nil && !Match(d, &f, &r) {
				continue
			}
			if err == nil && !clock.Believes(r.StoreTimestamp) {
				if r.PhysicalOffset >= next {
					next, nextTime = nextBelieved(ctx, d, clock, r.PhysicalOffset)
				}
				if nextTime < ms {
					continue
				}
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// segmentBefore returns a physical offset from which a walk meets all records of a time in ms.
func segmentBefore(d *read.Dir, ms int64, report func(finding.Finding)) (int64, error) {
	if d.HasPushdown() {
		return 0, nil
	}
	segs, _, err := d.Segments(report)
	n := len(segs)
	if n < 2 || segs[n-1].Start-segs[0].Start <= readWhole {
		return 0, err
	}
	firsts := make([]int64, n)
	for i, seg := range segs {
		first, ok, err := d.RecordIn(seg, seg.Start, finding.Ignore)
		if err == nil && !ok {
			first, ok, err = d.RecordIn(seg, seg.Start+dledger.HeaderSize, finding.Ignore)
		}
		if err == nil && ok && first.Damaged == "" {
			firsts[i] = first.StoreTimestamp
		}
	}
	from, _ := ages.At(time.Now().UnixMilli()).Parts(firsts, ms, 0)
	if from == 0 {
		return 0, nil // the kept records come before the first segment
	}
	return segs[from].Start, nil
}

// nextBelieved returns the physical offset and store time of the first record from an offset on whose time is believed.
// Without one, both are the highest number.
func nextBelieved(ctx context.Context, d *read.Dir, c ages.Clock, from int64) (at, time int64) {
	for r, err := range d.Log(ctx, read.LogRange{From: from}, finding.Ignore) {
		if err == nil && r.Damaged == "" && c.Believes(r.StoreTimestamp) {
			return r.PhysicalOffset, r.StoreTimestamp
		}
	}
	return math.MaxInt64, math.MaxInt64
}
