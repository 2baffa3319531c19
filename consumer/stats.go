package consumer

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// counters holds the lock-free counters behind Stats.
type counters struct {
	pulls, pullErrors, flowWaits, moved                           atomic.Int64
	received, filtered, consumed, failed, sentBack, dead, overdue atomic.Int64
	batches, listened, rebalances                                 atomic.Int64
}

// Stats holds a consumer's counters since Start.
type Stats struct {
	// Pulls counts pull requests, and PullErrors the failed ones. FlowWaits counts waits caused by a full cache.
	// OffsetsMoved counts offset corrections by brokers.
	Pulls, PullErrors, FlowWaits, OffsetsMoved int64
	// Received counts messages accepted for delivery. Filtered counts messages whose tag matched only by hash.
	Received, Filtered int64
	// Consumed and Failed count messages by the listener's outcome. SentBack counts messages returned to a broker. Among
	// them, Dead went to the dead letter queue and Overdue exceeded ConsumeTimeout.
	Consumed, Failed, SentBack, Dead, Overdue int64
	// Batches counts listener calls, and Listening is their total duration.
	Batches   int64
	Listening time.Duration
	// Rebalances counts started rebalances.
	Rebalances int64
	// Queues is the number of held queues. Cached and CachedBytes measure their unfinished messages. Lag is the sum of their
	// [Progress.Lag].
	Queues, Cached   int
	CachedBytes, Lag int64
}

// Stats returns the current counters.
func (c *Consumer) Stats() Stats {
	f := &c.counters
	s := Stats{
		Pulls: f.pulls.Load(), PullErrors: f.pullErrors.Load(), FlowWaits: f.flowWaits.Load(), OffsetsMoved: f.moved.Load(),
		Received: f.received.Load(), Filtered: f.filtered.Load(), Consumed: f.consumed.Load(), Failed: f.failed.Load(),
		SentBack: f.sentBack.Load(), Dead: f.dead.Load(), Overdue: f.overdue.Load(), Batches: f.batches.Load(),
		Listening: time.Duration(f.listened.Load()), Rebalances: f.rebalances.Load(),
	}
	for _, p := range c.held() {
		progress, bytes := p.progress()
		s.Queues++
		s.Cached += progress.Cached
		s.CachedBytes += bytes
		s.Lag += progress.Lag()
	}
	return s
}

// Progress describes how far a queue has been consumed.
type Progress struct {
	Queue Queue
	// Committed is the offset to store, and Next is the offset to pull. Min and Max are the queue's bounds from the last
	// response.
	Committed, Next, Min, Max int64
	// Cached counts messages that were pulled but not yet consumed.
	Cached int
}

// Lag returns the number of known unconsumed messages.
func (p Progress) Lag() int64 { return max(0, p.Max-max(p.Committed, p.Min)) }

// progress also returns the body size of the unfinished messages.
func (p *queueState) progress() (_ Progress, cachedBytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return Progress{Queue: p.queue, Committed: p.at.Load(), Next: p.next, Min: p.minOffset.Load(), Max: p.maxOffset.Load(), Cached: p.count}, p.bytes
}

// Progress returns the progress of this member's current queues, sorted.
func (c *Consumer) Progress() []Progress {
	list := c.held()
	progress := make([]Progress, len(list))
	for i, p := range list {
		progress[i], _ = p.progress()
	}
	slices.SortFunc(progress, func(a, b Progress) int { return route.CompareQueues(a.Queue, b.Queue) })
	return progress
}

// TopicProgress returns the progress of all readable queues of a topic, sorted, with current bounds from the brokers. For
// queues that this member does not hold, Committed and Next are the stored offset or the offset where the group would
// start. Retry topics are not included.
func (c *Consumer) TopicProgress(ctx context.Context, topic string) ([]Progress, error) {
	r, err := c.net.Route(ctx, c.net.Namespace().Wrap(topic), nil)
	if err != nil {
		return nil, err
	}
	held := c.heldByQueue()
	list := make([]Progress, 0, len(r.Read))
	for _, q := range route.SortQueues(slices.Clone(r.Read)) {
		p, err := c.fetchProgress(ctx, q, held[q])
		if err != nil {
			return nil, fmt.Errorf("queue %v: %w", q, err)
		}
		list = append(list, p)
	}
	return list, nil
}

// fetchProgress fetches a queue's bounds from its broker. held is nil if this member does not hold the queue.
func (c *Consumer) fetchProgress(ctx context.Context, q Queue, held *queueState) (p Progress, err error) {
	p.Queue = q
	if held != nil {
		p, _ = held.progress()
	} else if p.Committed, _, err = c.initialOffset(ctx, q); err != nil {
		return p, err
	} else {
		p.Next = p.Committed
	}
	ctx, cancel := context.WithTimeout(ctx, offsetTimeout)
	defer cancel()
	if p.Min, err = c.net.MinOffset(ctx, q); err != nil {
		return p, err
	}
	p.Max, err = c.net.MaxOffset(ctx, q)
	return p, err
}
