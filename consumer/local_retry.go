package consumer

import (
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/message"
)

// errRejected means that brokers refuse the message itself, so retrying does not help.
var errRejected = errors.New("brokers reject this message")

// maxRetryPause limits retryPause.
const maxRetryPause = 5 * time.Minute

// retryPause returns the pause after the given number of failed send-backs: 5 s twice, then doubling.
func retryPause(times int) time.Duration {
	const most = 10 // already exceeds maxRetryPause; prevents overflow
	return min(retryLocally<<max(0, min(times, most)-2), maxRetryPause)
}

// retryHere redelivers a failed message that no broker takes back. Later messages continue, but the stored offset does not pass
// this one.
func (c *Consumer) retryHere(p *queueState, number int64, m *message.Received) {
	pause := retryPause(p.setAside(number, c.now()))
	m.ReconsumeTimes++
	c.work.Go(func() {
		if wait.For(p.ctx, pause) {
			c.turns.add(p, run{number, []*message.Received{m}})
		}
	})
}

// warnIfRejected logs an error if a failed message can never be sent back, so that only a listener can finish it.
func (c *Consumer) warnIfRejected(p *queueState, m *message.Received, err error) {
	if errors.Is(err, errRejected) {
		c.opts.Logger.Error("failed message cannot be sent back; the offset waits until a listener consumes it",
			"queue", p.queue.String(), "offset", m.QueueOffset, "id", m.ID(), "err", err)
	}
}

// logAbandoned logs that an unreadable message is skipped. It stays in its queue until it expires.
func (c *Consumer) logAbandoned(p *queueState, m *message.Received, err error) {
	c.opts.Logger.Error("unreadable message given up; read it from its queue", "queue", p.queue.String(), "offset", m.QueueOffset, "id", m.ID(), "err", err)
}

// deadLetterUnreadable sends an unreadable message to the dead letter queue. After a failure it retries in the
// background, and the stored offset does not pass the message. It returns false if the queue was reset or released.
func (c *Consumer) deadLetterUnreadable(p *queueState, epoch int64, bad badMessage) bool {
	send := func() error { return c.sendBack(p.ctx, bad.m, -1) }
	if errors.Is(bad.err, client.ErrRecord) {
		send = func() error { return c.sendBackDamaged(p.ctx, bad.m) }
	}
	if c.opts.Broadcast || c.active {
		c.logAbandoned(p, bad.m, bad.err)
		return true
	}
	if send() == nil {
		return true
	}
	number, ok := p.keepAside(epoch, bad.m)
	if ok {
		c.retryDeadLetter(p, number, bad.m, send)
	}
	return ok
}

// retryDeadLetter repeats send in the background for a message that was set aside, and then marks the message done.
// It abandons only an unreadable message, which no listener could consume either.
func (c *Consumer) retryDeadLetter(p *queueState, number int64, m *message.Received, send func() error) {
	unreadable := number < 0
	p.work.Go(func() {
		for times := 1; wait.For(p.ctx, retryPause(times)) && !p.isDone(number); times++ {
			err := send()
			switch {
			case err == nil:
				p.markDone(number)
				return
			case unreadable && errors.Is(err, errRejected) && times >= int(min(c.opts.MaxReconsume, defaultReconsume)):
				c.logAbandoned(p, m, err)
				p.markDone(number)
				return
			}
		}
	})
}

// setKept sets whether a message stays unfinished when its listener returns. It reports whether a listener has started on it.
func (c *Consumer) setKept(m *message.Received, kept bool) bool {
	for _, p := range c.held() {
		if p.queue.BrokerName != m.BrokerName || p.queue.QueueID != m.QueueID {
			continue
		}
		found := p.setKept(m, kept)
		if found {
			return true
		}
	}
	return false
}

func (p *queueState) setKept(m *message.Received, kept bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	matches := func(e *entry) bool {
		return e.started && !e.done && e.m.QueueOffset == m.QueueOffset && e.m.PhysicalOffset == m.PhysicalOffset && e.m.Topic == m.Topic
	}
	for _, e := range p.aside {
		if matches(e) {
			e.kept = kept
			return true
		}
	}
	for i := p.front; i < len(p.entries); i++ {
		if e := &p.entries[i]; matches(e) {
			e.kept = kept
			return true
		}
	}
	return false
}

// setAside moves a message from entries to aside, where it no longer counts towards MaxSpan. It returns the message's
// number of failed send-backs.
func (p *queueState) setAside(number int64, now time.Duration) (times int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.entry(number)
	if e == nil {
		return 0
	}
	if p.aside[number] == nil {
		moved := *e
		p.put(number, &moved)
		e.done = true
		p.dropDone()
		e = &moved
	}
	e.failures++
	e.started, e.begun = true, now
	return int(e.failures)
}

// keepAside adds an unreadable message directly to aside, under a negative number. It fails if the epoch has ended.
func (p *queueState) keepAside(epoch int64, m *message.Received) (number int64, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch != p.epoch || p.dropped() {
		return 0, false
	}
	p.unread--
	p.put(p.unread, &entry{m: m})
	p.count++
	p.bytes += int64(len(m.Body))
	return p.unread, true
}

// put adds an entry to aside. The caller holds mu.
func (p *queueState) put(number int64, e *entry) {
	if p.aside == nil {
		p.aside = map[int64]*entry{}
	}
	p.aside[number] = e
}
