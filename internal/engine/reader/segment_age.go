package reader

import (
	"errors"
	"maps"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// SegmentAges finds out how old segments are, by the rule of package ages. The date of the file does not show that, because
// copies and archives change it.
type SegmentAges struct {
	log   logTimes
	later ages.Later
	start int64                  // of the log, when known was last pruned
	known map[int64]segmentTimes // by start; each round of retention asks about the same segments
}

type segmentTimes struct {
	ages.Summary
	next commitlog.Header // of the next segment's first record; it changes if the log is cut and written again
}

// NewSegmentAges returns a finder for one goroutine at a time.
func NewSegmentAges(log *commitlog.Log, queues *consumequeue.Table) *SegmentAges {
	return &SegmentAges{log: logTimes{log, queues}, known: map[int64]segmentTimes{}}
}

// StoreTime returns the store time that counts for a full segment, in ms. Damage does not block retention for ever: an
// unreadable record counts like one with a wrong time.
func (a *SegmentAges) StoreTime(f mappedfile.SegmentInfo, now int64) int64 {
	if start, _ := a.log.Bounds(); start != a.start {
		a.start = start
		maps.DeleteFunc(a.known, func(at int64, _ segmentTimes) bool { return at < start })
	}
	clock, end := ages.At(now), f.Start+a.log.SegmentSize()
	next, err := a.log.Peek(end)
	s, ok := a.known[f.Start]
	if ok && err == nil && s.next != next {
		ok, a.later = false, ages.Later{}
	}
	if !ok || !s.HoldsAt(clock) {
		s = segmentTimes{clock.NewSummary(), next}
		if a.summarize(f.Start, &s.Summary) != nil { // the next round tries again
			return now
		}
		a.known[f.Start] = s
	}
	return s.Time(func() int64 { return a.later.StoredBy(clock, a.log, end-1) })
}

// FirstTime returns the store time that counts for the first record of a segment, in ms.
func (a *SegmentAges) FirstTime(f mappedfile.SegmentInfo, now int64) int64 {
	clock := ages.At(now)
	first, err := a.log.Peek(f.Start)
	if err == nil && clock.Believes(first.StoreTimestamp) {
		return first.StoreTimestamp
	}
	return a.later.StoredBy(clock, a.log, f.Start)
}

// readWhole is the size in bytes up to which samples of a segment save too little.
const readWhole = 1 << 20

// summarize adds the records of a segment to s. It returns only errors that are not damage.
func (a *SegmentAges) summarize(start int64, s *ages.Summary) error {
	v, err := a.log.Queue().ViewFrom(start)
	if err == nil {
		defer v.Release()
		err = mappedfile.Guard(v.File(), func() error {
			scan := commitlog.NewBytesScanner(v.File(), start, v.Bytes())
			scan.CheckCRC = false // the body's CRC does not cover the time
			if len(v.Bytes()) > readWhole {
				written := a.written(start, v.Bytes())
				v.Load(max(0, len(written)-2*probeSize), 2*probeSize, nil) // a page fault would read far more
				last := a.log.last(start, written)
				if enough, err := s.Sample(a.log.first, start, last+1); enough && err == nil {
					scan.SeekTo(last)
				}
			}
			addRecords(scan, s)
			return nil
		})
	}
	if errors.Is(err, mappedfile.ErrFault) || errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, mappedfile.ErrOutOfRange) {
		s.AddUnreadable()
		return nil
	}
	return err
}

// written returns a segment without the hole that follows its records if the log has left it early. On tmpfs, reading a hole through
// the mapping takes blocks, and faults if the disk is full.
func (a *SegmentAges) written(start int64, segment []byte) []byte {
	tail := max(start, start+int64(len(segment))-readWhole)
	end, err := a.log.Queue().NonZeroEnd(start, tail)
	if err == nil && end == tail {
		end, err = a.log.Queue().NonZeroEnd(start, start)
	}
	if err != nil {
		return segment
	}
	const zeroTail = 8 // a record may end with the lengths of empty fields
	return segment[:min(end-start+zeroTail, int64(len(segment)))]
}

// addRecords adds the rest of a segment to s.
func addRecords(scan *commitlog.Scanner, s *ages.Summary) {
	for {
		for scan.Next() {
			if r := scan.Record(); r.Seal == commitlog.SealBroken {
				s.AddUnreadable()
			} else {
				s.Add(r.StoreTimestamp)
			}
		}
		if scan.Err() == nil && scan.Ending() != commitlog.EndZeros {
			return
		}
		s.AddUnreadable()
		if !scan.Resume() {
			return
		}
	}
}
