package consumer

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// These values match the Java client. A broker keeps a lock for 60 s, and a member stops consuming after 30 s without a
// renewal.
const (
	lockEvery = 20 * time.Second
	lockValid = 30 * time.Second
	lockRetry = 3 * time.Second
)

// locksQueues reports whether this member locks its queues on the brokers.
func (c *Consumer) locksQueues() bool { return c.opts.Orderly && !c.opts.Broadcast }

// isLocked reports whether this member's lock on the queue is still valid.
func (p *queueState) isLocked() bool {
	at := p.lockedAt.Load()
	return at != 0 && time.Since(time.Unix(0, at)) < lockValid
}

// lockNew locks the queues in share that this member does not hold yet. It returns the request time of each granted lock.
func (c *Consumer) lockNew(ctx context.Context, share []Queue) map[Queue]time.Time {
	var queues []Queue
	c.mu.Lock()
	for _, q := range share {
		_, here := c.queues[q]
		if _, leaving := c.leaving[q]; !here && !leaving {
			queues = append(queues, q)
		}
	}
	c.mu.Unlock()
	locked := map[Queue]time.Time{}
	c.lockQueues(ctx, queues, func(q Queue, asked time.Time, got bool) {
		if got {
			locked[q] = asked
		}
	})
	return locked
}

// lockQueues sends one lock request per broker and calls answered for each queue. It logs and skips brokers that fail.
func (c *Consumer) lockQueues(ctx context.Context, queues []Queue, answered func(q Queue, asked time.Time, got bool)) {
	byBroker := map[string][]Queue{}
	for _, q := range queues {
		byBroker[q.BrokerName] = append(byBroker[q.BrokerName], q)
	}
	for broker, list := range byBroker {
		asked := time.Now()
		got, err := c.requestLocks(ctx, broker, list)
		if err != nil {
			c.reportError("queues not locked", err, "broker", broker)
			continue
		}
		for _, q := range list {
			answered(q, asked, slices.Contains(got, q))
		}
	}
}

// relock renews the lock of one queue and reports whether it was granted.
func (c *Consumer) relock(p *queueState) bool {
	asked := time.Now()
	got, err := c.requestLocks(p.ctx, p.queue.BrokerName, []Queue{p.queue})
	if err != nil {
		return false
	}
	return p.trackLock(asked, slices.Contains(got, p.queue))
}

// trackLock records the result of a lock request. The lock's validity starts at the request time.
func (p *queueState) trackLock(asked time.Time, got bool) bool {
	if got {
		p.lockedAt.Store(asked.UnixNano())
	} else {
		p.lockedAt.Store(0)
	}
	return got
}

// renewLocks renews all locks. If a broker does not respond, its locks keep their previous expiry.
func (c *Consumer) renewLocks() {
	held := c.heldByQueue()
	c.lockQueues(c.ctx, slices.Collect(maps.Keys(held)), func(q Queue, asked time.Time, got bool) {
		if !held[q].trackLock(asked, got) {
			c.opts.Logger.Warn("lock lost", "queue", q.String())
		}
	})
}

// lockTimeout limits one request.
const lockTimeout = time.Second

// requestLocks locks queues on one broker and returns the granted queues.
func (c *Consumer) requestLocks(ctx context.Context, broker string, queues []Queue) ([]Queue, error) {
	resp, err := c.callLocks(ctx, remoting.LockBatchQueues, broker, queues)
	if err != nil {
		return nil, err
	}
	return readLocked(resp.Body)
}

// electionWait limits how long the release of a queue waits for the next leader.
const electionWait = 2 * time.Second

// storeAndUnlock stores a released queue's offset and unlocks the queue. It waits for an election, because the next leader
// would keep the lock until it expires. It returns an error only if the offset is not stored.
func (c *Consumer) storeAndUnlock(ctx context.Context, p *queueState) error {
	until := time.Now().Add(electionWait)
	mayRetry := func() bool {
		pause := c.net.RetryPause(electionWait)
		return pause < time.Until(until) && wait.For(ctx, pause)
	}
	unstored := c.storeLast(ctx, p)
	for unstored != nil && mayRetry() {
		unstored = c.storeLast(ctx, p)
	}
	for {
		_, err := c.callLocks(ctx, remoting.UnlockBatchQueues, p.queue.BrokerName, []Queue{p.queue})
		if err == nil {
			return unstored
		}
		if !mayRetry() {
			c.opts.Logger.Warn("unlock failed; the lock will expire", "queue", p.queue.String(), "err", err)
			return unstored
		}
	}
}

func (c *Consumer) callLocks(ctx context.Context, code int32, broker string, queues []Queue) (*remoting.Command, error) {
	addr, err := c.net.Master(broker)
	if err != nil {
		return nil, err
	}
	req := remoting.NewRequest(code).With(appendLocks(nil, c.group, c.net.ID(), queues))
	return c.net.DoWithin(ctx, lockTimeout, addr, req)
}

// appendLocks appends the body of a lock or unlock request.
func appendLocks(b []byte, group, client string, queues []Queue) []byte {
	o := fastjson.OpenObject(b)
	o.Text("clientId", client)
	o.Text("consumerGroup", group)
	o.B = fastjson.AppendArray(o.Key("mqSet"), queues, route.AppendQueue)
	return o.Close()
}

// readLocked decodes the response to a lock request.
func readLocked(body []byte) (queues []Queue, err error) {
	r := fastjson.NewReader(string(body))
	r.Member("lockOKMQSet", func() {
		r.Array(func() { queues = append(queues, route.ReadQueue(r)) })
	})
	return queues, r.End()
}
