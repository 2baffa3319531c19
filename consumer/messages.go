package consumer

import (
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/message"
)

// errUnfinished means that the consumer closed or released the queue before Messages yielded the whole batch.
var errUnfinished = errors.New("closed before the messages were consumed")

// offer is a batch waiting for a loop over Messages.
type offer struct {
	messages []*message.Received
	taken    chan int // receives the number of consumed messages, once
}

// Messages yields the messages of a consumer that has no listener. A message counts as consumed when the loop asks for
// the next one, so break or return causes a redelivery. To stop without one, cancel ctx and let the loop continue. Pass
// messages that fail to [Consumer.SendBack], and they come again.
//
// Several loops may run concurrently, but only a single loop sees each queue in order.
//
// Background errors, such as an unreachable broker or a missing permission, are yielded with a nil message. The loop may
// continue after them. The sequence ends when ctx ends or the consumer is closed.
func (c *Consumer) Messages(ctx context.Context) iter.Seq2[*message.Received, error] {
	return func(yield func(*message.Received, error) bool) {
		for ctx.Err() == nil && c.ctx.Err() == nil {
			select {
			case o := <-c.offers:
				if !c.yieldOffer(ctx, o, yield) {
					return
				}
			case err := <-c.errs:
				if !yield(nil, err) {
					return
				}
			case <-ctx.Done():
			case <-c.ctx.Done():
			}
		}
	}
}

// yieldOffer yields a batch and reports the consumed count to o.taken, even if the loop body panics.
func (c *Consumer) yieldOffer(ctx context.Context, o *offer, yield func(*message.Received, error) bool) bool {
	n := 0
	defer func() { o.taken <- n }()
	for _, m := range o.messages {
		if ctx.Err() != nil || c.ctx.Err() != nil {
			return true
		}
		if !yield(m, nil) {
			return false
		}
		n++
	}
	return true
}

// offer is the listener that feeds Messages.
func (c *Consumer) offer(ctx context.Context, b *Batch) error {
	done := 0
	for done < len(b.Messages) {
		o := &offer{b.Messages[done:], make(chan int, 1)}
		select {
		case c.offers <- o:
			done += <-o.taken
		case <-ctx.Done():
		case <-c.ctx.Done():
		case <-b.p.ctx.Done(): // another member takes over the queue
		}
		if done >= len(b.Messages) {
			break
		}
		if ctx.Err() != nil || c.ctx.Err() != nil || b.p.dropped() {
			b.Ack(done)
			return errUnfinished
		}
	}
	return nil
}
