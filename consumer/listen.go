package consumer

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// ErrPanic is matched by the error that reports a listener's panic.
var ErrPanic = errors.New("listener panic")

// These values match the Java client's concurrent listeners.
const (
	retryLocally = 5 * time.Second // pause after the first failed send-back
	timeoutEvery = time.Minute     // interval of the check for hung listeners
	timeoutLevel = 3               // delay level of overdue messages
	maxOverdue   = 16              // messages sent back per queue and check
)

// batchesAtOnce is how many batches share one allocation.
const batchesAtOnce = 32

// submit passes messages to the workers in batches. It blocks while their channel is full.
func (c *Consumer) submit(p *queueState, number int64, list []*message.Received) {
	var batches []Batch
	for size := c.opts.BatchSize; len(list) > 0; batches = batches[1:] {
		if len(batches) == 0 {
			batches = make([]Batch, min((len(list)+size-1)/size, batchesAtOnce))
		}
		n := min(len(list), size)
		b := c.fill(&batches[0], p, number, list[:n:n])
		select {
		case c.batches <- b: // much cheaper than a select of two
		default:
			select {
			case c.batches <- b:
			case <-p.ctx.Done():
				return
			}
		}
		number += int64(n)
		list = list[n:]
	}
}

// fill sets the fields of a zero batch, and returns it.
func (c *Consumer) fill(b *Batch, p *queueState, number int64, list []*message.Received) *Batch {
	b.Queue, b.Messages, b.Suspend, b.acked, b.number, b.p = p.queue, list, c.opts.Suspend, -1, number, p
	return b
}

// worker consumes batches until the consumer closes.
func (c *Consumer) worker() {
	for c.ctx.Err() == nil {
		select {
		case b := <-c.batches:
			c.consume(b)
			continue
		default:
		}
		select {
		case b := <-c.batches:
			c.consume(b)
		case <-c.ctx.Done():
		}
	}
}

// now returns the time. It reads only the monotonic clock, which halves the cost.
func (c *Consumer) now() time.Time { return c.started.Add(time.Since(c.started)) }

// consume calls the listener for a batch and sends back the messages that failed.
func (c *Consumer) consume(b *Batch) {
	p, begun := b.p, c.now()
	if p.dropped() || !p.markStarted(b.number, len(b.Messages), begun) {
		return
	}
	err := c.call(b, begun)
	done := b.consumed(err)
	c.counters.consumed.Add(int64(done))
	failed := b.Messages[done:]
	if c.wasInterrupted(err) {
		failed = nil // they stay unconsumed
	} else if len(failed) > 0 {
		c.counters.failed.Add(int64(len(failed)))
		c.opts.Logger.Debug("messages not consumed", "queue", b.Queue.String(), "offset", failed[0].QueueOffset, "count", len(failed), "err", err)
	}
	p.markDone(b.number, done)
	for i, m := range failed {
		number := b.number + int64(done+i)
		if p.isDone(number) { // already sent back after ConsumeTimeout
			continue
		}
		if c.opts.Broadcast {
			c.opts.Logger.Error("message dropped, broadcast has no retry", "queue", b.Queue.String(), "offset", m.QueueOffset, "err", err)
			p.markDone(number, 1)
			continue
		}
		err := grace.Do(c.listen, grace.Unknown, func(ctx context.Context) error { return c.sendBack(ctx, m, b.DelayLevel) })
		if err != nil {
			c.retryHere(p, number, m, err)
			continue
		}
		p.markDone(number, 1)
	}
}

// wasInterrupted reports whether a stop may have caused a listener's error. Such an error uses up no retry.
func (c *Consumer) wasInterrupted(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, errUnfinished) || c.listen.Err() != nil
}

// call runs hooks, trace and the listener.
func (c *Consumer) call(b *Batch, begun time.Time) error {
	for _, h := range c.opts.Hooks {
		h.Before(c.listen, b)
	}
	var traced *trace.Context
	if c.tracer != nil {
		traced = c.tracer.before(b)
	}
	if len(c.opts.Hooks) > 0 || c.tracer != nil { // their time is not the listener's
		begun = c.now()
	}
	err := c.guard(b)
	took := time.Since(begun)
	if !c.byLoop && c.listen.Err() != nil {
		c.interrupted.Store(true)
	}
	if c.tracer != nil {
		c.tracer.after(traced, err, took)
	}
	c.counters.listened.Add(int64(took))
	c.counters.batches.Add(1)
	for _, h := range c.opts.Hooks {
		h.After(c.listen, b, err, took)
	}
	return err
}

// guard calls the listener and converts a panic into an error.
func (c *Consumer) guard(b *Batch) (err error) {
	defer func() {
		if v := recover(); v != nil {
			c.opts.Logger.Error("listener panic", "queue", b.Queue.String(), "offset", b.Messages[0].QueueOffset, "panic", v, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: %v", ErrPanic, v)
		}
	}()
	return c.opts.Listener(c.listen, b)
}

// sendBackOverdue sends back messages that exceeded ConsumeTimeout, so that the queue's offset can advance.
func (c *Consumer) sendBackOverdue() {
	for _, p := range c.held() {
		for range maxOverdue {
			number, m := p.overdue(time.Now().Add(-c.opts.ConsumeTimeout))
			if m == nil {
				break
			}
			c.opts.Logger.Warn("listener takes too long", "queue", p.queue.String(), "offset", m.QueueOffset)
			if !c.opts.Broadcast && c.sendBack(p.ctx, m, timeoutLevel) != nil {
				p.setAside(number, time.Now()) // the next try is due after another ConsumeTimeout
				continue
			}
			c.counters.overdue.Add(1)
			p.markDone(number, 1)
		}
	}
}

// SendBack schedules a message for redelivery after a delay level. Level 0 lets the broker choose, and -1 sends the
// message to the dead letter queue. Broadcast messages cannot be sent back.
//
// It works even if ctx has ended, because the loop would otherwise pass the failed message. It then gives up after five seconds.
// For the same reason it works while [Consumer.Close] waits for the loop.
func (c *Consumer) SendBack(ctx context.Context, m *message.Received, delayLevel int32) error {
	switch {
	case c.drained.Load():
		return ErrClosed
	case c.opts.Broadcast:
		return errors.New("a broadcast message cannot be sent back")
	}
	return grace.Do(ctx, grace.Unknown, func(ctx context.Context) error { return c.trySendBack(ctx, m, delayLevel) })
}
