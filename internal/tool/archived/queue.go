package archived

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Entry is one message. It is valid only during the call that receives it.
type Entry struct {
	// Record has the physical offset -1 in an archive. After damage it may have nothing but its queue offset.
	commitlog.Record
	Kind       string // of the archive, or "" for the commit log
	File       string
	FileOffset int64
	Err        error // damage
}

func (e *Entry) decoded() bool { return e.Size > 0 }

// Describe names a record by its place in its queue, and by its physical offset if it has one.
func Describe(r *commitlog.Record) string {
	if r.PhysicalOffset < 0 {
		return fmt.Sprintf("%s/%d/%d", r.Topic, r.QueueID, r.QueueOffset)
	}
	return fmt.Sprintf("%s/%d/%d at %d", r.Topic, r.QueueID, r.QueueOffset, r.PhysicalOffset)
}

// Queue is the archives of one queue. It is empty until Open, and after Close.
type Queue struct {
	Name
	compaction *compactlog.Dir
	tiered     *tiered.Dir

	opened   bool
	log      *compactlog.Log
	uploaded *tiered.Queue
}

// Open reads the bounds of the archives, and reports missing messages as a *mappedfile.CorruptError. After an error, the
// queue has what could be opened.
func (q *Queue) Open(report func(error)) error {
	q.Close()
	var logErr, tieredErr error
	var notices []compactlog.Notice
	q.opened = true
	if q.compaction != nil {
		if q.log, logErr = q.compaction.Open(q.Name); logErr == nil {
			notices = q.log.Notices()
		}
	}
	if q.tiered != nil {
		if q.uploaded, tieredErr = q.tiered.Open(q.Name); tieredErr != nil {
			q.uploaded = nil
		} else {
			notices = slices.Concat(notices, q.uploaded.Notices())
		}
	}
	for _, n := range notices {
		if n.Loss {
			report(&mappedfile.CorruptError{File: n.File, Err: errors.New(n.Text)})
		}
	}
	return errors.Join(logErr, tieredErr)
}

// rest closes the open files, which the next read opens again.
func (q *Queue) rest() {
	if q.log != nil {
		_ = q.log.Rest() // only read
	}
}

// Close releases files and memory. The queue can be opened again.
func (q *Queue) Close() {
	if q.log != nil {
		_ = q.log.Close() // only read
	}
	q.opened, q.log, q.uploaded = false, nil, nil
}

// Part describes one archive of a queue.
type Part struct {
	Kind           string
	Files          int
	Bytes, Records int64
	First, End     int64 // queue offsets
}

// Parts describes the archives, the compaction log first.
func (q *Queue) Parts() (parts []Part) {
	if q.log != nil {
		p, sizes := Part{Kind: Compaction}, q.compaction.Sizes()
		p.First, p.End = q.log.Bounds()
		for _, f := range q.log.Files() {
			p.Files, p.Bytes, p.Records = p.Files+2, p.Bytes+sizes.Log+sizes.Units, p.Records+int64(f.Records)
		}
		parts = append(parts, p)
	}
	if q.uploaded != nil {
		p := Part{Kind: Tiered}
		p.First, p.End = q.uploaded.Bounds()
		p.Records = p.End - p.First
		for _, f := range q.uploaded.Files() {
			p.Files, p.Bytes = p.Files+1, p.Bytes+f.Size
		}
		parts = append(parts, p)
	}
	return parts
}

// End returns the queue offset after the last archived message.
func (q *Queue) End() (end int64) {
	for _, p := range q.Parts() {
		end = max(end, p.End)
	}
	return end
}

// offsetAt returns a queue offset below which all messages are older than a time in ms.
func (q *Queue) offsetAt(time int64) int64 {
	lowest := q.End()
	lower := func(at int64, found bool, err error) {
		if err != nil {
			lowest = 0 // the scan reports it
		} else if found {
			lowest = min(lowest, at)
		}
	}
	if q.log != nil {
		lower(q.log.OffsetAt(time))
	}
	if q.uploaded != nil {
		first, end := q.uploaded.Bounds()
		at, err := ages.Stamped(time).First(q.uploaded.StoreTime, first, end)
		lower(at, at < end, err)
	}
	return lowest
}

// Scan visits each message between two queue offsets once, until visit returns false. Tiered storage has no gaps, so the
// compaction log only adds what lies outside it or is damaged there. Scan continues after a failure, and returns the first.
func (q *Queue) Scan(from, to int64, visit func(*Entry) bool) error {
	defer q.rest()
	var e Entry
	var failure error
	more := true
	compacted := func(before int64) {
		if q.log != nil && more && from < before {
			failure = cmp.Or(failure, q.log.Scan(from, before, 0, func(c *compactlog.Entry) bool {
				e.set(Compaction, c.File, c.Position, c.QueueOffset, &c.Record, c.Err)
				more = visit(&e)
				from = c.QueueOffset + 1
				return more
			}))
		}
	}
	if q.uploaded != nil {
		first, _ := q.uploaded.Bounds()
		err := q.uploaded.Scan(max(first, from), to, 0, func(t *tiered.Entry) bool {
			compacted(t.QueueOffset)
			if t.Err != nil {
				compacted(t.QueueOffset + 1)
			}
			unvisited := from <= t.QueueOffset || from < t.Next
			if more && unvisited {
				e.set(Tiered, t.File, t.Position, max(from, t.QueueOffset), &t.Record, t.Err)
				more = visit(&e)
				if e.decoded() {
					from = t.Next
				}
			}
			return more
		})
		failure = cmp.Or(failure, err)
	}
	compacted(to)
	return failure
}

func (e *Entry) set(kind, file string, position, queueOffset int64, r *commitlog.Record, damage error) {
	const digits = 20
	name := strings.TrimSuffix(file, ".delete") // during a round of RocketMQ
	start, _ := strconv.ParseInt(name[max(0, len(name)-digits):], 10, 64)
	*e = Entry{*r, kind, file, position - start, damage}
	e.PhysicalOffset, e.QueueOffset = -1, queueOffset
}

// Compacted reports whether the compaction log has passed a queue offset without keeping a message there.
func (q *Queue) Compacted(at int64) (gone bool, _ error) {
	if q.log == nil || at < 0 {
		return false, nil
	}
	_, end := q.log.Bounds()
	gone = at < end
	err := q.log.Scan(at, at+1, 1, func(*compactlog.Entry) bool { gone = false; return false })
	return gone, err
}

// Gaps returns, for each of some queue offsets, how many later offsets the compaction log passes over.
func (q *Queue) Gaps(ctx context.Context, from []int64) (map[int64]int64, error) {
	if q.log == nil || len(from) == 0 {
		return nil, nil
	}
	from = slices.Compact(slices.Sorted(slices.Values(from)))
	_, end := q.log.Bounds()
	gaps, kept := map[int64]int64{}, int64(0)
	to := end
	for _, at := range slices.Backward(from) {
		if at >= end {
			continue
		}
		err := q.log.Scan(at, to, 0, func(*compactlog.Entry) bool { kept++; return ctx.Err() == nil })
		if err != nil {
			return nil, err
		}
		gaps[at], to = end-at-kept, at
	}
	return gaps, ctx.Err()
}
