package consumer

import (
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/message"
)

// consumeInOrder passes a queue's batches to the listener one at a time, until the queue is released.
func (c *Consumer) consumeInOrder(p *queueState) {
	for !p.dropped() {
		number, list, arrived := p.peek(c.opts.BatchSize)
		if len(list) == 0 {
			select {
			case <-arrived:
			case <-p.ctx.Done():
			}
			continue
		}
		select {
		case c.orderly <- struct{}{}: // first come, first served, so no queue starves
		case <-p.ctx.Done():
			return
		}
		rest := c.consumeFirst(p, number, list)
		<-c.orderly
		wait.For(p.ctx, rest)
	}
}

// consumeFirst consumes the batch at the head of a queue and returns the pause before the next.
func (c *Consumer) consumeFirst(p *queueState, number int64, list []*message.Received) time.Duration {
	if c.locksQueues() && !p.isLocked() && !c.relock(p) {
		return c.net.RetryPause(lockRetry)
	}
	begun := c.now()
	if p.dropped() || !p.markStarted(run{number, list}, begun) {
		return 0
	}
	b := c.fill(new(Batch), p, list)
	_, err := c.call(b, begun)
	finished := c.acknowledge(b, number, err)
	if finished {
		return 0
	}
	again := false
	for number, m := range c.failed(b, number, err) {
		if !c.deadLetterIfExhausted(p, number, m) {
			again = true
		}
	}
	if !again {
		return 0
	}
	return min(max(b.Suspend, minSuspend), maxSuspend)
}

// deadLetterIfExhausted counts a failure and reports whether the queue may move past the message. After MaxReconsume
// retries, it sends the message to the dead letter queue. If that fails, it keeps trying in the background.
func (c *Consumer) deadLetterIfExhausted(p *queueState, number int64, m *message.Received) bool {
	if m.ReconsumeTimes < c.opts.MaxReconsume || c.opts.Broadcast {
		m.ReconsumeTimes++
		return false
	}
	err := c.resend(c.listen, m, m.ReconsumeTimes, -1)
	if err != nil && !errors.Is(err, errNotSynced) { // a broker that rejects a new message may still move its stored copy
		err = c.trySendBack(c.listen, m, -1)
	}
	if err != nil {
		c.warnIfRejected(p, m, err)
		c.reportError("message not sent to the dead letter queue", err, "queue", p.queue.String(), "offset", m.QueueOffset)
		p.setAside(number, c.now())
		c.retryDeadLetter(p, number, m, func() error { return c.sendBack(p.ctx, m, -1) })
		return true
	}
	c.counters.sentBack.Add(1)
	c.counters.dead.Add(1)
	p.markDone(number)
	return true
}
