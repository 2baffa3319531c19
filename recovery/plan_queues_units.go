package recovery

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// verdict is the result of comparing a unit with the log.
type verdict int

const (
	unitRight verdict = iota // the record exists and claims this queue offset
	unitGone                 // its record is no longer in the log: deleted, or in a gap
	unitWrong
)

// compareUnit compares the unit at a queue offset with the record that it points to.
func (p *queuePlanner) compareUnit(q *consumequeue.Queue, at int64, u consumequeue.Unit) verdict {
	if u.IsFiller() {
		return unitGone
	}
	pastEnd := p.w != nil && u.PhysicalOffset >= p.w.end
	if !u.Valid() || pastEnd {
		return unitWrong
	}
	if slices.ContainsFunc(p.d.damaged, func(h damagedRange) bool { return h.from <= u.PhysicalOffset && u.End() <= h.to }) {
		return unitGone
	}
	if p.confirmed[unitPlace{q, at}] {
		return unitRight
	}
	r, v, err := p.Log.ReadCopy(u.PhysicalOffset)
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		if _, end := p.Log.Bounds(); u.PhysicalOffset < end {
			return unitGone
		}
		return unitWrong
	}
	if err != nil {
		return unitWrong
	}
	defer v.Release()
	if p.rules().HasUnit(&r, q.Topic(), q.ID(), at, u) {
		return unitRight
	}
	return unitWrong
}

// goodEnd returns the offset after the last unit before from that agrees with the log. Fillers agree if the unit before
// them does.
func (p *queuePlanner) goodEnd(q *consumequeue.Queue, from int64) (int64, error) {
	first, end := q.Bounds()
	good := first
	for at := min(from, end); at > first; at-- {
		u, err := q.Get(at - 1)
		if errors.Is(err, mappedfile.ErrOutOfRange) { // between two files
			at = max(first, min(at-1, fileEndBefore(q, at))) + 1
			continue
		}
		if err != nil {
			return 0, err
		}
		switch {
		case u.IsFiller():
			good = max(good, at)
		case p.compareUnit(q, at-1, u) != unitWrong:
			return max(good, at), nil
		default:
			good = first
		}
	}
	return good, nil
}

// fileEndBefore returns the queue offset where the last file before at ends, or 0.
func fileEndBefore(q *consumequeue.Queue, at int64) int64 {
	for _, f := range slices.Backward(q.Segments()) {
		if f.Start < (at-1)*consumequeue.UnitSize {
			return (f.Start + f.Length) / consumequeue.UnitSize
		}
	}
	return 0
}

// fileStartAfter returns the queue offset where the first file after at begins.
func fileStartAfter(q *consumequeue.Queue, at int64) int64 {
	for _, f := range q.Segments() {
		if start := f.Start / consumequeue.UnitSize; start > at {
			return start
		}
	}
	return at
}

// unitPlace names a unit by its queue and queue offset.
type unitPlace struct {
	queue *consumequeue.Queue
	at    int64
}

// confirmEdges records which units at the edges of the queues match their records before the walk. These records are
// scattered over the log, so it reads several at a time and maps nothing. compareUnit examines all other units.
func (p *queuePlanner) confirmEdges(ctx context.Context, start int64) error {
	p.confirmed = make(map[unitPlace]bool)
	var mu sync.Mutex
	buffers := sync.Pool{New: func() any { return new([]byte) }}
	return p.Queues.Each(func(q *consumequeue.Queue) error {
		buffer := buffers.Get().(*[]byte)
		defer buffers.Put(buffer)
		for _, at := range p.edgesOf(q) {
			u, err := q.Peek(at)
			if err != nil || !u.Valid() || u.PhysicalOffset >= start || u.Size > maxProbed {
				continue
			}
			*buffer = slices.Grow((*buffer)[:0], int(u.Size))
			if r, ok := p.probe((*buffer)[:u.Size], u.PhysicalOffset); ok && p.rules().HasUnit(&r, q.Topic(), q.ID(), at, u) {
				mu.Lock()
				p.confirmed[unitPlace{q, at}] = true
				mu.Unlock()
			}
		}
		return ctx.Err()
	})
}

// edgesOf returns the queue offsets of the last unit before the walk, and of the units next to the borders between files.
func (p *queuePlanner) edgesOf(q *consumequeue.Queue) []int64 {
	_, end := q.Bounds()
	if sp := p.w.queues[names.Queue{Topic: q.Topic(), ID: q.ID()}]; sp != nil {
		end = min(end, sp.first)
	}
	edges := []int64{end - 1}
	for i, f := range q.Segments() {
		border := f.Start / consumequeue.UnitSize
		if i > 0 {
			edges = append(edges, border-1, border)
		}
	}
	return edges
}

// Lengths of records in bytes, for probe.
const (
	probedEnd   = 1 << 10  // read at each end of a long record
	probedWhole = 16 << 10 // a longer record's body is neither read nor checked
	maxProbed   = 16 << 20
)

// probe reads the record that fills b from a physical offset, and reports whether it is valid.
func (p *queuePlanner) probe(b []byte, offset int64) (commitlog.Record, bool) {
	log := p.Log.Queue()
	if tail := len(b) - probedEnd; len(b) > probedWhole && log.ReadAt(b[:probedEnd], offset) == nil && log.ReadAt(b[tail:], offset+int64(tail)) == nil {
		const lengthFields = 4 // bytes, of topic and properties
		if r, err := commitlog.Decode(b); err == nil && int(r.Size) == len(b) && lengthFields+len(r.Topic)+len(b)-r.PropertiesAt() <= probedEnd {
			return r, r.PhysicalOffset == offset && r.Seal != commitlog.SealBroken
		}
	}
	if log.ReadAt(b, offset) != nil {
		return commitlog.Record{}, false
	}
	r, err := commitlog.Decode(b)
	return r, err == nil && r.PhysicalOffset == offset && r.Check() == nil
}
