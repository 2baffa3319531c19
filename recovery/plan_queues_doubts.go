package recovery

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// doubt is a range of the log that may hold records of a queue without their units. Healthy queues raise doubts too: a
// queue that ends with a full file looks like one that lost its next file.
type doubt struct {
	from, to int64 // physical offsets
	why      string
}

// resolveDoubts returns the offset, at most start, from which a walk finds the records that doubtful queues lack, and the
// reason. It reads only the segments in which some record has no unit in any queue.
func (p *queuePlanner) resolveDoubts(ctx context.Context, start int64) (int64, string) {
	if start <= p.d.LogStart {
		return start, ""
	}
	doubts, all := make(map[names.Queue][]doubt), doubt{from: start}
	light := false // a record's own unit does not prove its units in light queues
	for q := range p.Queues.All() {
		for _, d := range p.doubtsAbout(q) {
			if d.from >= start {
				continue
			}
			k := names.Queue{Topic: q.Topic(), ID: q.ID()}
			doubts[k] = append(doubts[k], d)
			light = light || names.IsLight(k.Topic)
			all.to = max(all.to, min(d.to, start))
			if d.from < all.from {
				all.from, all.why = d.from, d.why
			}
		}
	}
	if len(doubts) == 0 {
		return start, ""
	}
	if light {
		return all.from, all.why
	}
	size := p.Log.SegmentSize()
	covers, err := p.coverSegments(ctx, all.from-all.from%size, all.to)
	if err != nil {
		return all.from, all.why
	}
	for _, s := range p.Log.Queue().Segments() {
		if s.Start+size > all.from && s.Start < all.to && !p.isCovered(s.Start, covers[s.Start]) && p.mayConfirm(ctx, s.Start, doubts) {
			return all.from, all.why
		}
	}
	return start, ""
}

// doubtsAbout returns the ranges of the log for which a queue may have lost whole files, or its last units.
func (p *queuePlanner) doubtsAbout(q *consumequeue.Queue) (doubts []doubt) {
	k := names.Queue{Topic: q.Topic(), ID: q.ID()}
	add := func(from, to int64, format string) { doubts = append(doubts, doubt{from, to, fmt.Sprintf(format, k)}) }
	first, _ := q.Bounds()
	if first > 0 {
		if u, err := q.Peek(first); err == nil && u.PhysicalOffset > p.d.LogStart {
			add(p.d.LogStart, u.PhysicalOffset, "first files of queue %v may be missing")
		}
	}
	switch sp, end := p.w.queues[k], p.ends[q]; {
	case sp != nil:
		if p.Unclean && sp.first > 0 && !p.confirmed[unitPlace{q, sp.first - 1}] && p.beginsAfterFillers(q, sp.first) {
			add(p.d.LogStart, sp.firstPhysical, "first record that queue %v may lack")
		}
	case end <= first:
		if p.hasFolder(q) {
			add(p.d.LogStart, p.w.end, "queue %v does not end as the log says")
		}
	case end*consumequeue.UnitSize%p.Queues.SegmentSize() == 0:
		add(p.endOf(q, end), p.w.end, "queue %v ends with a full file, another may be missing")
	default:
		if from, ok := p.idleDoubt(q, end); ok {
			add(from, p.w.end, "queue %v may have lost its last units")
		}
	}
	return doubts
}

// hasFolder reports whether the queue's folder exists. A queue that was never written or that retention removed has
// none.
func (p *queuePlanner) hasFolder(q *consumequeue.Queue) bool {
	if len(q.Segments()) > 0 {
		return true
	}
	_, err := p.FS.ReadDir(q.Dir())
	return err == nil
}

// cover sums up the units that point into one segment, in any order. Each unit adds the hash of its record's start and
// subtracts the hash of its end. If the records follow one another without a gap, only the outer two hashes remain.
type cover struct {
	sum uint64
	end int64 // of the last record
}

func (c cover) with(u consumequeue.Unit) cover {
	return cover{c.sum + hashOffset(u.PhysicalOffset) - hashOffset(u.End()), max(c.end, u.End())}
}

func hashOffset(offset int64) uint64 {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(offset))
	return xxhash.Sum64(b[:])
}

// coverUnits is how many units are read at a time.
const coverUnits = 4096

// coverSegments returns the covers of the segments that start in a range, by their start. Units that it misses, for
// example in a damaged queue, only leave a segment uncovered.
func (p *queuePlanner) coverSegments(ctx context.Context, from, to int64) (map[int64]cover, error) {
	covers, buffer := make(map[int64]cover), make([]byte, coverUnits*consumequeue.UnitSize)
	for q := range p.Queues.All() {
		if names.IsLight(q.Topic()) {
			continue // it repeats the units of other queues
		}
		at, err := q.MinFor(from)
		if err != nil {
			return nil, err
		}
		for segment := from; at < p.ends[q] && segment < to && ctx.Err() == nil; at += coverUnits {
			b := buffer[:min(p.ends[q]-at, coverUnits)*consumequeue.UnitSize]
			if q.ReadRaw(at, b) != nil {
				break
			}
			for ; len(b) > 0; b = b[consumequeue.UnitSize:] {
				u, _ := consumequeue.Decode(b) // b holds whole units
				segment = u.PhysicalOffset - u.PhysicalOffset%p.Log.SegmentSize()
				if !u.IsFiller() && from <= segment && segment < to {
					covers[segment] = covers[segment].with(u)
				}
			}
		}
	}
	return covers, ctx.Err()
}

// isCovered reports whether every record of a segment has a unit.
func (p *queuePlanner) isCovered(segment int64, c cover) bool {
	end := max(segment, c.end)
	b := make([]byte, commitlog.BlankSize)
	return c.sum == hashOffset(segment)-hashOffset(end) && p.Log.Queue().ReadAt(b, end) == nil && commitlog.IsBlank(b)
}

// mayConfirm scans a segment and reports whether it is damaged or has a record in the range of a doubt. Healthy segments
// can have other records without units, for example those of a deleted topic.
func (p *queuePlanner) mayConfirm(ctx context.Context, segment int64, doubts map[names.Queue][]doubt) bool {
	defer p.Log.Queue().Evict(segment)
	scan := newWalk(p.Log, p.rules()).walkSegment(ctx, segment, segment)
	if scan.err != nil || !scan.continues {
		return true
	}
	for k, sp := range scan.queues {
		for _, d := range doubts[k] {
			if sp.lastPhysical >= d.from && sp.firstPhysical < d.to {
				return true
			}
		}
	}
	return false
}
