package tiered

import (
	"bytes"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/commitlog"
)

// mark says that the messages from a queue offset on lie at or after a position.
type mark struct{ offset, position int64 }

const markEvery = 256 << 10 // bytes

// walk visits the records from a mark on. A record is in order if the bytes skipped before it explain its queue offset.
func (c *cursor) walk(m mark, visit func(r *commitlog.Record, inOrder bool) bool) {
	defer func(ahead int64) { c.ahead = ahead }(c.ahead)
	files, r := c.q.records, &c.entry.Record
	for _, f := range files[max(0, fileAt(files, m.position)):] {
		for at := max(m.position, f.Start); at < f.End() && c.err == nil; {
			c.ahead = min(2*c.ahead, maxWindow)
			if !c.readAt(at) {
				at = c.nextMagic(at+1, f.End())
				continue
			}
			inOrder := r.QueueOffset <= m.offset+(at-m.position)/commitlog.MinRecordSize
			if r.QueueOffset == m.offset && at/markEvery != (at+int64(r.Size))/markEvery {
				c.q.addMark(mark{m.offset, at})
			}
			at += int64(r.Size)
			if inOrder {
				m = mark{max(m.offset, offsetAfter(r)), at}
			}
			if !visit(r, inOrder) {
				return
			}
		}
	}
}

// nextMagic returns the next position in a file where a record may begin, or end.
func (c *cursor) nextMagic(at, end int64) int64 {
	const prefix, before, step = "\xDA\xA3\x20", 4, 1024 // both versions of the magic begin like this
	for ; end-at >= commitlog.MinRecordSize && c.err == nil; at += step - int64(len(prefix)) {
		if i := bytes.Index(c.read(&c.records, at+before, min(step, end-at-before), maxWindow), []byte(prefix)); i >= 0 {
			return at + int64(i)
		}
	}
	return end
}

// readByWalk reads a record without its unit. If it finds none, it returns the next queue offset that is worth a try.
func (c *cursor) readByWalk(at int64) (next int64, found bool) {
	next = c.q.end
	beyond := 0
	c.walk(c.markBefore(at), func(r *commitlog.Record, _ bool) bool {
		found = covers(r, at)
		if r.QueueOffset > at {
			next, beyond = min(next, r.QueueOffset), beyond+1
		}
		return !found && beyond < 2 // the queue offset of one record may be damaged
	})
	return next, found
}

// markBefore returns a place from which a walk reaches a queue offset soon.
func (c *cursor) markBefore(at int64) mark {
	if c.after.offset == at {
		return c.after
	}
	q := c.q
	m := mark{q.first, q.records[0].Start}
	q.mu.Lock()
	if i := q.marksUpTo(at); i > 0 {
		m = q.marks[i-1]
	}
	q.mu.Unlock()
	for back := int64(1); at-back >= m.offset; back *= 2 {
		if u := c.unit(at - back); c.readByUnit(at-back, u) {
			return mark{at - back, u.PhysicalOffset}
		}
	}
	return m
}

func (q *Queue) marksUpTo(offset int64) int {
	return sort.Search(len(q.marks), func(i int) bool { return q.marks[i].offset > offset })
}

func (q *Queue) addMark(m mark) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := q.marksUpTo(m.offset); i == 0 || q.marks[i-1].offset != m.offset {
		q.marks = slices.Insert(q.marks, i, m)
	}
}
