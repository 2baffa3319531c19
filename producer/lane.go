package producer

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Numbers of unanswered requests of one lane. Below fewFlying, a send leaves at once. From there on, sends that come at the
// same moment share a request. From maxFlying on, they wait for an answer, because the broker is behind.
const (
	fewFlying = 4
	maxFlying = 32
)

// lane passes the sends for one queue, or for all of a topic, to the network, in the order of their calls. The lock of its
// topic guards all fields.
//
// On the wire, a request costs more than its message. So the sends that wait in a lane are gathered into loads, which
// leave as batches. A broker may refuse a batch, whose messages then go again singly. Later sends must not overtake them,
// so the lane waits for the answer to a batch of asynchronous sends; see [load.holds].
type lane struct {
	topic *brokerTopic
	queue Queue

	waiting  []*load
	sent     map[*load]struct{}
	flying   int  // unanswered requests: those of sent, and the counted ones of sends that left directly
	held     bool // later sends wait for an answer; see load.holds
	flushing bool // a goroutine is sending loads
	diverted bool // new sends for the queue take the shared lane

	timer *time.Timer // ends sends at their deadline; it never delays one
	due   time.Time   // when the timer fires; zero if it is stopped
}

func (t *brokerTopic) newLane(q Queue) *lane {
	return &lane{topic: t, queue: q, sent: map[*load]struct{}{}}
}

// isClear reports whether a send that leaves now overtakes no other.
func (l *lane) isClear() bool { return len(l.waiting) == 0 && !l.held && !l.flushing }

// add lets a try wait for the network. It copies the message, because the try may end, and
// its caller go on, while the load is being sent.
func (l *lane) add(s *send, to receiver, gathers bool) {
	var last *load
	if n := len(l.waiting); n > 0 {
		last = l.waiting[n-1]
	}
	if !gathers || last == nil || !last.admit(s, l.topic.batchLimit(s.began)) {
		last = l.topic.p.newLoad(l, gathers)
		l.waiting = append(l.waiting, last)
	}
	last.add(s, to)
	l.watch(s.share.deadline)
	l.wake()
}

// mayFlush reports whether the first waiting load may leave. The last one keeps growing while the broker is busy.
func (l *lane) mayFlush() bool {
	if len(l.waiting) == 0 || l.held {
		return false
	}
	canGrow := len(l.waiting) == 1 && l.waiting[0].open
	return l.flying < maxFlying || !canGrow
}

// wake starts the goroutine that sends, if it has work.
func (l *lane) wake() {
	if !l.flushing && l.mayFlush() {
		l.flushing = true
		l.topic.p.work.Go(l.flush)
	}
}

// flush sends loads until none may leave.
func (l *lane) flush() {
	for yield := true; ; {
		if yield {
			runtime.Gosched() // goroutines that are about to send join the load first
		}
		d := l.next()
		if d == nil {
			return
		}
		yield = d.transmit()
	}
}

// next returns the load to send now, or ends the flush.
func (l *lane) next() *load {
	l.topic.mu.Lock()
	defer l.topic.mu.Unlock()
	if !l.mayFlush() {
		l.flushing = false
		return nil
	}
	d := l.pop()
	if d.live > 1 && !l.mayBatch(d) {
		l.split(d)
		d = l.pop()
	} else if d.live > 1 && l.topic.stale(d) != 0 {
		d = l.sendAhead(d)
	}
	d.seal()
	d.epoch = l.topic.proof.epoch
	l.sent[d] = struct{}{}
	l.flying++
	l.held = d.holds()
	return d
}

func (l *lane) pop() *load {
	d := l.waiting[0]
	l.waiting[0], l.waiting = nil, l.waiting[1:]
	if len(l.waiting) == 0 {
		l.waiting = nil
	}
	return d
}

// mayBatch reports whether a load may travel as a batch. One that would hold the lane must be full or the last. Otherwise
// messages that fit into no common batch would cost a round trip for every few. A small load is not worth the wait for a new proof.
func (l *lane) mayBatch(d *load) bool {
	t, limit := l.topic, l.topic.batchLimit(d.began)
	if l.isShared() {
		return t.spreads
	}
	holdsUpOthers := d.async && !d.full && len(l.waiting) > 0
	if !t.takesBatch(d.checks) || holdsUpOthers {
		return false
	}
	small := !d.full && d.live <= maxFlying
	if small && t.stale(d) != 0 {
		return false
	}
	return limit >= minBatchBytes && l.fits(len(d.riders), len(d.body), limit) // the limits may have fallen
}

// fits reports whether a batch may have n messages and a body of a size.
func (l *lane) fits(n, size, limit int) bool {
	if n > maxBatchMessages || size > limit {
		return false
	}
	return l.topic.ours || l.recordBytes(n, size) <= l.topic.recordLimit
}

// recordBytes returns an upper bound for the size of such a batch in a log.
func (l *lane) recordBytes(n, size int) int { return size + n*(recordOverhead+len(l.queue.Topic)) }

// sendAhead returns the first send of a load whose proof is too old, and puts the rest back. If that send can renew
// the proof, the rest waits for its answer.
func (l *lane) sendAhead(d *load) *load {
	i := slices.IndexFunc(d.riders, func(r rider) bool { return r.send != nil })
	one := d.single(i)
	one.body = slices.Clone(one.body) // seal overwrites the original
	one.proves = one.checks&l.topic.stale(d) != 0
	d.open, d.full = false, true
	l.waiting = slices.Insert(l.waiting, 0, d)
	return one
}

// split puts each send of a load at the front of the lane, in a load of its own.
func (l *lane) split(d *load) {
	singles := make([]*load, 0, d.live+len(l.waiting))
	for i := range d.riders {
		if d.riders[i].send != nil {
			singles = append(singles, d.single(i))
		}
	}
	l.waiting = append(singles, l.waiting...)
}

// land removes a load whose request has ended.
func (l *lane) land(d *load) {
	delete(l.sent, d)
	l.flying--
	l.held = l.held && !d.holds()
}

// rest continues after a request has ended, or stops the timer if no load is left.
func (l *lane) rest() {
	l.wake()
	if len(l.waiting) == 0 && len(l.sent) == 0 && !l.due.IsZero() {
		l.timer.Stop()
		l.due = time.Time{}
	}
}

// watch makes the timer fire at a deadline or earlier.
func (l *lane) watch(deadline time.Time) {
	switch {
	case l.timer == nil:
		l.timer = time.AfterFunc(time.Until(deadline), l.expire)
	case l.due.IsZero() || deadline.Before(l.due):
		l.timer.Reset(time.Until(deadline))
	default:
		return
	}
	l.due = deadline
}

// expire ends the tries whose time is over. The other sends of their batches keep waiting for the answer.
func (l *lane) expire() {
	var late []func()
	l.topic.mu.Lock()
	now := time.Now()
	l.due = time.Time{}
	check := func(d *load) {
		for i := range d.riders {
			switch r := &d.riders[i]; {
			case r.send == nil:
			case r.deadline.After(now):
				l.watch(r.deadline)
			default:
				late = append(late, l.remove(d, i, context.DeadlineExceeded))
			}
		}
	}
	for d := range l.sent {
		check(d)
	}
	for _, d := range slices.Clone(l.waiting) {
		check(d)
	}
	l.topic.mu.Unlock()
	for _, report := range late {
		report()
	}
}

// remove takes a send out of its load. The caller calls the result without the lock, to report the cause to the send.
func (l *lane) remove(d *load, i int, cause error) (report func()) {
	to, err := d.riders[i].to, remoting.GivenUp(remoting.SendMessageV2, l.topic.addr, cause)
	d.release(i)
	if _, sent := l.sent[d]; !sent {
		err = fmt.Errorf("%w: %w", remoting.ErrNotSent, err)
		if d.live == 0 {
			l.waiting = slices.DeleteFunc(l.waiting, func(other *load) bool { return other == d })
		}
	}
	return func() { to.receive(&answer{err: err}) }
}
