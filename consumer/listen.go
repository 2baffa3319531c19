package consumer

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/message"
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

// sendBacksAtOnce limits the send-backs of one batch that are in flight. The broker stores them with shared syncs.
const sendBacksAtOnce = 128

// batchesAtOnce is how many batches share one allocation at most.
const batchesAtOnce = 32

// turnLength is how long a worker keeps claiming batches of one queue, before it gives the next queue its turn.
const turnLength = 200 * time.Microsecond

// worker consumes batches until the consumer closes.
func (c *Consumer) worker() {
	for c.ctx.Err() == nil {
		select {
		case <-c.turns.ready:
			c.serveTurn()
		case <-c.ctx.Done():
		}
	}
}

// serveTurn consumes batches of the next queue. The end of a batch counts as the start of the next, which saves reading the clock.
func (c *Consumer) serveTurn() {
	now := c.now()
	end := now + turnLength
	var batches []Batch // each is used once, because a listener may keep it
	p, r := c.turns.begin(c.opts.BatchSize, now)
	for served := 0; len(r.messages) > 0; served++ {
		if len(batches) == 0 {
			batches = make([]Batch, min(served+1, batchesAtOnce))
		}
		now = c.consume(c.fill(&batches[0], p, r.messages), r.number, now)
		if now >= end {
			return
		}
		batches = batches[1:]
		r, _ = p.claim(c.opts.BatchSize, now)
	}
}

// fill sets the fields of a zero batch, and returns it.
func (c *Consumer) fill(b *Batch, p *queueState, list []*message.Received) *Batch {
	b.Queue, b.Messages, b.Suspend, b.acked, b.p = p.queue, list, c.opts.Suspend, -1, p
	return b
}

// now returns the time since the consumer's start. That needs only the monotonic clock, which halves the cost.
func (c *Consumer) now() time.Duration { return time.Since(c.started) }

// consume calls the listener for a claimed batch, and returns the time when it has finished with it.
func (c *Consumer) consume(b *Batch, number int64, begun time.Duration) time.Duration {
	ended, err := c.call(b, begun)
	finished := c.acknowledge(b, number, err)
	if finished {
		return ended
	}
	c.retryFailed(b, number, err)
	return c.now()
}

// retryFailed sends back the failed messages of a batch. A broadcast consumer retries them itself.
func (c *Consumer) retryFailed(b *Batch, first int64, cause error) {
	var all sync.WaitGroup
	defer all.Wait()
	slots := make(chan struct{}, sendBacksAtOnce)
	for number, m := range c.failed(b, first, cause) {
		if c.opts.Broadcast {
			c.opts.Logger.Error("broadcast message failed; it will come again", "queue", b.Queue.String(), "offset", m.QueueOffset, "err", cause)
			c.retryHere(b.p, number, m)
			continue
		}
		slots <- struct{}{}
		all.Go(func() {
			c.sendBackOrKeep(b.p, number, m, b.DelayLevel)
			<-slots
		})
	}
}

// acknowledge finishes the messages of a batch that its listener has consumed. It returns false if others may need a retry.
// Interrupted messages need none, and stay unconsumed.
func (c *Consumer) acknowledge(b *Batch, number int64, err error) bool {
	done := b.p.markConsumed(number, b.consumed(err))
	c.counters.consumed.Add(int64(done))
	return done == len(b.Messages) || c.wasInterrupted(err)
}

// failed counts and yields the unfinished messages of an acknowledged batch, with their numbers. It leaves out those that were
// sent back after ConsumeTimeout, or dropped by a reset.
func (c *Consumer) failed(b *Batch, first int64, cause error) iter.Seq2[int64, *message.Received] {
	return func(yield func(int64, *message.Received) bool) {
		for i, m := range b.Messages {
			number := first + int64(i)
			if b.p.isDone(number) {
				continue
			}
			c.counters.failed.Add(1)
			c.opts.Logger.Debug("message not consumed", "queue", b.Queue.String(), "offset", m.QueueOffset, "err", cause)
			if !yield(number, m) {
				return
			}
		}
	}
}

// sendBackOrKeep sends back a failed message. If no broker takes it, the consumer retries it locally.
func (c *Consumer) sendBackOrKeep(p *queueState, number int64, m *message.Received, level int32) {
	err := grace.Do(c.listen, grace.Unknown, func(ctx context.Context) error { return c.sendBack(ctx, m, level) })
	if err != nil {
		c.warnIfRejected(p, m, err)
		c.retryHere(p, number, m)
		return
	}
	p.markDone(number)
}

// wasInterrupted reports whether a stop may have caused a listener's error. Such an error uses up no retry.
func (c *Consumer) wasInterrupted(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, errUnfinished) || c.listen.Err() != nil
}

// call runs hooks, trace and the listener. It returns the time after them.
func (c *Consumer) call(b *Batch, begun time.Duration) (ended time.Duration, err error) {
	for _, h := range c.opts.Hooks {
		h.Before(c.listen, b)
	}
	traced := c.traceBefore(b)
	observed := len(c.opts.Hooks) > 0 || c.opts.Trace != nil
	if observed { // the time of hooks and trace is not the listener's
		begun = c.now()
	}
	err = c.guard(b)
	ended = c.now()
	took := ended - begun
	if !c.byLoop && c.listen.Err() != nil {
		c.interrupted.Store(true)
	}
	c.traceAfter(traced, err, took)
	c.counters.listened.Add(int64(took))
	c.counters.batches.Add(1)
	for _, h := range c.opts.Hooks {
		h.After(c.listen, b, err, took)
	}
	if observed {
		ended = c.now()
	}
	return ended, err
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

// sendBackOverdue sends back messages that exceeded ConsumeTimeout, so that the queue's offset can advance. A message that
// cannot be sent back is set aside, so that later ones go on.
func (c *Consumer) sendBackOverdue() {
	for _, p := range c.held() {
		for range maxOverdue {
			number, m := p.overdue(c.now() - c.opts.ConsumeTimeout)
			if m == nil {
				break
			}
			if c.opts.Broadcast {
				c.opts.Logger.Error("broadcast message is overdue; the offset waits for it", "queue", p.queue.String(), "offset", m.QueueOffset)
				p.setAside(number, c.now())
				continue
			}
			c.opts.Logger.Warn("listener takes too long", "queue", p.queue.String(), "offset", m.QueueOffset)
			if c.sendBack(p.ctx, m, timeoutLevel) != nil {
				p.setAside(number, c.now()) // the next try is due after another ConsumeTimeout
				continue
			}
			c.counters.overdue.Add(1)
			p.markDone(number)
		}
	}
}

// SendBack schedules a message for redelivery after a delay level. Level 0 lets the broker choose, and -1 sends the
// message to the dead letter queue.
//
// If no broker takes the message, SendBack returns an error. The loop or listener that has the message may still go on: the
// consumer does not acknowledge it, and treats it as failed. A broadcast consumer always does that, and returns nil.
//
// It works even if ctx has ended, and then gives up after five seconds. It also works while [Consumer.Close] waits for the loop.
func (c *Consumer) SendBack(ctx context.Context, m *message.Received, delayLevel int32) error {
	if c.drained.Load() {
		return ErrClosed
	}
	if c.opts.Broadcast {
		found := c.setKept(m, true)
		if !found {
			return errors.New("a broadcast message can be sent back only while its loop or listener has it")
		}
		return nil
	}
	err := grace.Do(ctx, grace.Unknown, func(ctx context.Context) error { return c.trySendBack(ctx, m, delayLevel) })
	c.setKept(m, err != nil)
	return err
}
