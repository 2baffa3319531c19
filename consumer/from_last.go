package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
)

// topicEnds records where a topic's queues ended at subscription time. [FromLast] starts there, even if a queue is
// acquired much later. It is immutable.
type topicEnds struct {
	at      time.Time       // subscription time
	offsets map[Queue]int64 // omits queues whose broker did not respond
}

// endsTimeout limits recordEnds.
const endsTimeout = time.Second

// recordEnds records the current queue ends of newly subscribed topics for FromLast.
func (c *Consumer) recordEnds(ctx context.Context, subs []*client.Subscription) {
	if c.opts.From != FromLast {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	var all sync.WaitGroup
	for _, s := range subs {
		c.mu.Lock()
		_, recorded := c.ends[s.Topic]
		c.mu.Unlock()
		if recorded || s.Topic == c.retry {
			continue
		}
		all.Go(func() {
			found := topicEnds{time.Now(), c.fetchEnds(ctx, s.Topic)}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.ends[s.Topic] = found
		})
	}
	all.Wait()
}

// fetchEnds returns the end offsets of a topic's queues that have no stored offset. It omits unreachable brokers.
func (c *Consumer) fetchEnds(ctx context.Context, topic string) map[Queue]int64 {
	offsets := map[Queue]int64{}
	r, err := c.net.Route(ctx, topic, nil)
	if err != nil {
		return offsets // the topic may be created later
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, q := range r.Read {
		all.Go(func() {
			if !c.fresh {
				if _, err := c.store.read(ctx, q); !noOffset(err) {
					return
				}
			}
			end, err := c.net.MaxOffset(ctx, q)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			offsets[q] = end
		})
	}
	all.Wait()
	return offsets
}

// endOf returns a queue's end at subscription time. If none was recorded, it searches by the broker's store time.
func (c *Consumer) endOf(ctx context.Context, q Queue) (int64, error) {
	c.mu.Lock()
	recorded, known := c.ends[q.Topic]
	c.mu.Unlock()
	if end, ok := recorded.offsets[q]; ok {
		return end, nil
	}
	end, err := c.net.MaxOffset(ctx, q)
	if err != nil || end == 0 || !known {
		return end, err
	}
	since, err := c.net.OffsetSince(ctx, q, c.group, recorded.at.UnixMilli())
	return min(end, since), err
}
