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

// retryHere redelivers a message locally after a failed send-back. Later messages continue, but the stored offset does
// not pass this one. A message that brokers reject is abandoned after MaxReconsume tries.
func (c *Consumer) retryHere(p *queueState, number int64, m *message.Received, err error) {
	if errors.Is(err, errRejected) && m.ReconsumeTimes >= c.opts.MaxReconsume {
		c.abandon(p, number, m, err)
		return
	}
	pause := retryPause(p.setAside(number, c.now()))
	m.ReconsumeTimes++
	c.work.Go(func() {
		if wait.For(p.ctx, pause) {
			c.turns.add(p, run{number, []*message.Received{m}})
		}
	})
}

// abandon logs and skips a message that can be neither consumed nor sent back. It stays in its queue until it expires.
func (c *Consumer) abandon(p *queueState, number int64, m *message.Received, err error) {
	c.opts.Logger.Error("message given up; read it from its queue", "queue", p.queue.String(), "offset", m.QueueOffset, "id", m.ID(), "err", err)
	p.markDone(number, 1)
}

// deadLetterUnreadable sends an unreadable message to the dead letter queue. After a failure it retries in the
// background, and the stored offset does not pass the message. It returns false if the queue was reset or released.
func (c *Consumer) deadLetterUnreadable(p *queueState, epoch int64, bad badMessage) bool {
	send := func() error { return c.sendBack(p.ctx, bad.m, -1) }
	if errors.Is(bad.err, client.ErrRecord) {
		send = func() error { return c.sendBackDamaged(p.ctx, bad.m) }
	}
	if c.opts.Broadcast || c.active || send() == nil {
		return true
	}
	number, ok := p.keepAside(epoch, bad.m)
	if ok {
		c.retryDeadLetter(p, number, bad.m, send)
	}
	return ok
}

// retryDeadLetter repeats send in the background for a message that was set aside, and then marks the message done.
func (c *Consumer) retryDeadLetter(p *queueState, number int64, m *message.Received, send func() error) {
	p.work.Go(func() {
		for times := 1; wait.For(p.ctx, retryPause(times)) && !p.isDone(number); times++ {
			err := send()
			switch {
			case err == nil:
				p.markDone(number, 1)
				return
			case errors.Is(err, errRejected) && times >= int(min(c.opts.MaxReconsume, defaultReconsume)):
				c.abandon(p, number, m, err)
				return
			}
		}
	})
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
		kept := *e
		p.put(number, &kept)
		e.done = true
		p.dropDone()
		e = &kept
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
