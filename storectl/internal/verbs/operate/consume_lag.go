package operate

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
)

// place is a queue of a topic.
type place struct {
	topic  string
	broker string
	queue  int32
}

// progressFunc fetches the progress of all queues of a topic from the brokers.
type progressFunc func(ctx context.Context, topic string) ([]consumer.Progress, error)

// markPrinted records that a message was printed. It ignores redelivered messages, whose offsets belong to the retry topic.
func (c *consuming) markPrinted(m *message.Received) {
	c.recent.forget()
	if _, again := m.Properties.Get(message.PropertyRetryTopic); again {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	at := place{m.Topic, m.BrokerName, m.QueueID}
	c.printed[at] = max(c.printed[at], m.QueueOffset+1)
}

// reportLag prints the lag periodically. It closes the returned channel after ctx ends.
func (c *consuming) reportLag(ctx context.Context, ask progressFunc) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ticks := time.Tick(c.lagEvery); ctx.Err() == nil; { // an interval of 0 never ticks
			select {
			case <-ticks:
				if err := c.printLag(ctx, ask); err != nil {
					return
				}
			case <-ctx.Done():
			}
		}
	}()
	return done
}

// printFinalLag prints the lag at the end, also after a signal.
func (c *consuming) printFinalLag(ctx context.Context, ask progressFunc) error {
	c.recent.forget() // print the final state even if it is a repeat
	return afterSignal(ctx, func(ctx context.Context) error { return c.printLag(ctx, ask) })
}

// printLag prints the number of unconsumed messages. A broker that does not answer is reported, but is not an error.
func (c *consuming) printLag(ctx context.Context, ask progressFunc) error {
	list, err := ofTopics(ctx, c.topics, ask)
	if ctx.Err() != nil && err != nil {
		return ctx.Err()
	}
	if err != nil {
		c.printThrottled(fmt.Errorf("lag not known: %w", err))
		return nil
	}
	var lag int64
	c.mu.Lock()
	for _, p := range list {
		p.Committed = max(p.Committed, c.printed[place{p.Queue.Topic, p.Queue.BrokerName, p.Queue.QueueID}])
		lag += p.Lag()
	}
	c.mu.Unlock()
	if c.app.JSON {
		c.app.RemarkJSON(map[string]int64{"lag": lag, "queues": int64(len(list))})
		return nil
	}
	_, err = fmt.Fprintf(c.app.Err, "lag %d in %d queues\n", lag, len(list))
	return err
}
