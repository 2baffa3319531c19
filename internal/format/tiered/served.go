package tiered

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// served implements [archive.Queue]. The commit log serves what it has, and tiered storage what is older.
type served struct {
	storage *Storage
	local   *consumequeue.Queue
	uploads *Queue

	restarted bool // the consume queue has other messages under the same offsets
	ahead     bool // the consume queue has lost the last uploaded messages, so tiered storage serves all that it has
}

// compare sets restarted and ahead, and describes them.
func (q *served) compare() (string, error) {
	first, end := q.local.Bounds()
	c, last := q.uploads.cursor(), min(end, q.uploads.end)-1
	defer c.release()
	q.ahead = end < q.uploads.end
	if last >= max(first, q.uploads.first) {
		u, _ := q.local.Peek(last) // reads report damage
		q.ahead = q.ahead || u.IsFiller()
		if h, err := q.storage.store.Log.Peek(u.PhysicalOffset); err == nil && !u.IsFiller() && h.QueueOffset == last {
			e := c.firstValid(last, last+1)
			q.restarted = e != nil && e.Record.StoreTimestamp != h.StoreTimestamp
		}
	}
	q.ahead = q.ahead && !q.restarted
	switch from, to := q.uploads.Bounds(); {
	case from == to:
	case q.restarted:
		return fmt.Sprintf("the queue was begun again, and uses the same offsets for other messages; "+
			"the uploaded ones from offset %d to %d are not served", max(first, from), to-1), c.err
	case q.ahead && first < end && end < to:
		return fmt.Sprintf("the commit log lacks the uploaded messages from offset %d to %d; the queue continues after them", end, to-1), c.err
	}
	return "", c.err
}

// removed returns the queue offset below which the removals in the commit log hide messages.
func (q *served) removed() int64 {
	removals := q.storage.store.Removals
	floor, _ := removals.ArchiveFloor(q.local)
	if _, end := q.local.Bounds(); removals.EndsWithDeletion(q.local, end) {
		return q.uploads.end
	}
	return min(floor, q.uploads.end)
}

func (q *served) bounds() (first, end int64) {
	first, end = q.uploads.Bounds()
	return max(first, q.removed()), end
}

// span returns the part of bounds that the commit log does not serve.
func (q *served) span() (first, end int64) {
	first, end = q.bounds()
	local, _ := q.local.Bounds()
	if !q.ahead {
		end = min(end, local)
	}
	return first, end
}

func (q *served) Widen(first, end int64) (int64, int64) {
	from, to := q.span()
	switch {
	case q.ahead && first == end && end < to:
		return from, to
	case from < to:
		return min(first, from), max(end, to)
	}
	return first, end
}

func (q *served) Serves(at int64) bool {
	if q == nil || at >= q.uploads.end {
		return false
	}
	if first, end := q.span(); at < first || at < end || q.restarted {
		return first <= at && at < end
	}
	// Retention deletes a segment before it raises the minimum of the queue.
	u, err := q.local.Get(at)
	start, _ := q.storage.store.Log.Bounds()
	if err != nil {
		return errors.Is(err, mappedfile.ErrOutOfRange)
	}
	return u.PhysicalOffset < start
}

// minAhead is how many messages are read ahead for a caller that asks for one at a time.
const minAhead = 32

func (q *served) Read(from, to int64, b *archive.Batch) (next int64, err error) {
	first, end := q.span()
	next, to = max(from, first), min(to, max(end, from+1), q.uploads.end)
	c := q.storage.idle.take(q.uploads, next)
	defer q.storage.idle.keep(c)
	c.ahead = int64(min(max(b.Room(), minAhead), maxAhead))
	for e := &c.entry; next < to && b.Room() > 0; next = e.Next {
		found := c.load(next)
		err = c.err
		if found && e.Err != nil {
			err = e.Err
		} else if found && b.Wants(e.TagsCode) {
			err = b.Add(next, e.Raw)
		}
		if err != nil {
			break
		}
	}
	return next, err
}

func (q *served) End() int64 {
	if first, end := q.span(); first < end {
		return end
	}
	return 0
}

func (q *served) StoreTime(from, to int64) (at, time int64, err error) {
	first, _ := q.span()
	return q.uploads.StoreTime(max(from, first), to)
}

// idleCursors keeps the open files and buffers of recent reads, oldest first.
type idleCursors struct {
	mu     sync.Mutex
	list   []*cursor
	closed bool
}

const maxIdle = 32

// take returns the cursor that has stopped at a queue offset, or a new one.
func (p *idleCursors) take(q *Queue, at int64) *cursor {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, c := range slices.Backward(p.list) {
		if c.q == q && c.entry.Next == at {
			p.list = slices.Delete(p.list, i, i+1)
			return c
		}
	}
	return q.cursor()
}

func (p *idleCursors) keep(c *cursor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || c.err != nil || cap(c.records.bytes) > 2*maxWindow {
		c.release()
		return
	}
	p.list = append(p.list, c)
	if len(p.list) > maxIdle {
		p.list[0].release()
		p.list = slices.Delete(p.list, 0, 1)
	}
}

func (p *idleCursors) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.list {
		c.release()
	}
	p.list, p.closed = nil, true
}
