package consumer

import (
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/message"
)

// errNeverTaken says that brokers refuse the message itself, which no later try changes.
var errNeverTaken = errors.New("no broker takes this message")

// maxRetryPause bounds the pause between two tries with a message that could not be sent back.
const maxRetryPause = 5 * time.Minute

// retryPause is how long a message rests that could not be sent back so many times: 5 s twice, then twice as long each time.
func retryPause(times int) time.Duration {
	const most = 10 // more would overflow, and is above the maximum
	return min(retryLocally<<max(0, min(times, most)-2), maxRetryPause)
}

// retryHere has a message that could not be sent back consumed again here after a pause. Meanwhile it holds up no other message; only the stored
// offset stays before it. A message that no broker will ever take is given up after MaxReconsume tries.
func (c *Consumer) retryHere(p *process, number int64, m *message.Received, err error) {
	if errors.Is(err, errNeverTaken) && m.ReconsumeTimes >= c.opts.MaxReconsume {
		c.giveUpOn(p, number, m, err)
		return
	}
	pause := retryPause(p.setAside(number, time.Now()))
	m.ReconsumeTimes++
	c.work.Go(func() {
		if sleep(p.ctx, pause) {
			c.submit(p, number, []*message.Received{m})
		}
	})
}

// giveUpOn settles a message that can neither be consumed nor sent back. It stays in its queue until the broker deletes it.
func (c *Consumer) giveUpOn(p *process, number int64, m *message.Received, err error) {
	c.opts.Logger.Error("message given up; read it from its queue", "queue", p.queue.String(), "offset", m.QueueOffset, "id", m.ID(), "err", err)
	p.settle(number, 1)
}

// bury sends a message that nobody can read to the dead letter queue. When that fails, it is tried again beside the pulls, and the stored
// offset stays before the message. It reports false when the queue was reset or lost.
func (c *Consumer) bury(p *process, epoch int64, bad badMessage) bool {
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
func (c *Consumer) retryDeadLetter(p *process, number int64, m *message.Received, send func() error) {
	p.work.Go(func() {
		for times := 1; sleep(p.ctx, retryPause(times)) && !p.isSettled(number); times++ {
			err := send()
			switch {
			case err == nil:
				p.settle(number, 1)
				return
			case errors.Is(err, errNeverTaken) && times >= int(min(c.opts.MaxReconsume, defaultReconsume)):
				c.giveUpOn(p, number, m, err)
				return
			}
		}
	})
}

// setAside takes a message that could not be sent back out of the row, so that it bounds neither the pulls nor the memory of those after it. It
// returns how often that happened to the message.
func (p *process) setAside(number int64, now time.Time) (times int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.entry(number)
	if e == nil || e.settled {
		return 0
	}
	if p.aside[number] == nil {
		kept := *e
		p.put(number, &kept)
		e.settled = true
		p.pass()
		e = &kept
	}
	e.returns++
	e.begun = now
	return int(e.returns)
}

// keepAside adds a message that was never in the row, unless the epoch is over. Its number is negative.
func (p *process) keepAside(epoch int64, m *message.Received) (number int64, ok bool) {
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

// put adds an entry to those aside. The caller holds mu.
func (p *process) put(number int64, e *entry) {
	if p.aside == nil {
		p.aside = map[int64]*entry{}
	}
	p.aside[number] = e
}
