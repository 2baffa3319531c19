package remoting

import (
	"context"
	"time"
)

// deadlines holds the deadlines of a connection's requests, the next one first, with one timer for all. An answered request
// leaves its entry behind, which holds no memory of the request. Such entries are skipped when their time comes, or removed
// when there are many. The connection's lock guards all fields.
type deadlines struct {
	heap  []deadline
	timer *time.Timer // nil until it is needed
	armed int64       // the time for which it is set; 0: none
}

// deadline is the end of a request in nanoseconds since the connection was made.
type deadline struct {
	at     int64
	opaque int32
}

// fewDeadlines is the number of entries up to which old ones are not removed.
const fewDeadlines = 1024

// add adds a deadline.
func (d *deadlines) add(c *Conn, at int64, opaque int32) {
	if len(d.heap) > 2*len(c.pending)+fewDeadlines {
		d.clear(c)
	}
	d.push(deadline{at, opaque})
	if d.armed == 0 || at < d.armed {
		d.arm(c, at)
	}
}

// arm sets the timer.
func (d *deadlines) arm(c *Conn, at int64) {
	d.armed = at
	wait := time.Until(c.src.born.Add(time.Duration(at)))
	if d.timer != nil {
		d.timer.Reset(wait)
		return
	}
	d.timer = time.NewTimer(wait)
	c.helpers.Go(c.keepDeadlines)
}

// clear removes the entries of requests that are no longer pending.
func (d *deadlines) clear(c *Conn) {
	before := d.heap
	d.heap = d.heap[:0]
	for _, e := range before {
		if c.waits(e) {
			d.push(e) // at or before the position that was read
		}
	}
}

// waits reports whether the request of an entry is pending.
func (c *Conn) waits(e deadline) bool {
	p := c.pending[e.opaque]
	return p != nil && p.ready && p.until == e.at
}

func (d *deadlines) push(e deadline) {
	h := append(d.heap, e)
	i := len(h) - 1
	for i > 0 && e.at < h[(i-1)/2].at {
		h[i] = h[(i-1)/2]
		i = (i - 1) / 2
	}
	h[i] = e
	d.heap = h
}

// pop removes the first entry.
func (d *deadlines) pop() {
	n := len(d.heap) - 1
	h, e, i := d.heap[:n], d.heap[n], 0
	for {
		next := 2*i + 1
		if next+1 < n && h[next+1].at < h[next].at {
			next++
		}
		if next >= n || e.at <= h[next].at {
			break
		}
		h[i] = h[next]
		i = next
	}
	if n > 0 {
		h[i] = e
	}
	d.heap = h
}

// keepDeadlines ends requests at their deadlines until the connection ends.
func (c *Conn) keepDeadlines() {
	defer c.due.timer.Stop()
	for {
		select {
		case <-c.due.timer.C:
		case <-c.ctx.Done():
			return
		}
		for _, p := range c.late() {
			p.deliver(nil, GivenUp(p.code, c.RemoteAddr(), context.DeadlineExceeded))
		}
	}
}

// late removes and returns the requests whose deadline has passed.
func (c *Conn) late() (taken []*Pending) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := &c.due
	d.armed = 0
	now := int64(time.Since(c.src.born))
	for len(d.heap) > 0 {
		e := d.heap[0]
		waits := c.waits(e)
		if waits && e.at > now {
			d.arm(c, e.at)
			break
		}
		d.pop()
		if waits {
			taken = append(taken, c.pending[e.opaque])
			delete(c.pending, e.opaque)
		}
	}
	return taken
}
