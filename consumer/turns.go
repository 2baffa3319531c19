package consumer

import (
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/message"
)

// run is cached messages of one queue that have consecutive numbers.
type run struct {
	number   int64 // of the first message
	messages []*message.Received
}

// turns tells workers which queue to serve. Its methods may be called from many goroutines. Lock order: mu before the lock of a queue.
//
// A channel of batches would be simpler, but it costs more than a quick listener does. So messages wait in their queue, and the queues
// wait here in a ring. A worker begins a turn at the first queue, which moves to the end, and claims one batch after the other there.
//
// A turn reserves nothing beyond the batch that is being consumed. A queue with unclaimed messages is always in the ring. While the ring
// is not empty, ready has a token, or a worker has received it and will call begin. So a slow listener holds back no other batch.
//
// For example, a pull adds 3 messages while 20 workers are idle. The first worker claims one message, and passes the token on. If its
// listener is quick, it claims the other two before the second worker runs. If it blocks, two more workers wake and claim one each.
type turns struct {
	ready chan struct{}

	mu   sync.Mutex
	ring []*queueState
}

// add passes cached messages to the workers.
func (t *turns) add(p *queueState, r run) {
	if len(r.messages) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p.addRun(r)
	if !p.inRing {
		p.inRing, t.ring = true, append(t.ring, p)
	}
	wait.Signal(t.ready)
}

// begin starts a turn, and claims its first batch. The caller has received a token from ready. The queue is nil if nothing waits.
func (t *turns) begin(size int, now time.Duration) (*queueState, run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.ring) > 0 {
		p := t.ring[0]
		t.ring[0], t.ring = nil, t.ring[1:]
		r, more := p.claim(size, now)
		p.inRing = more
		if more {
			t.ring = append(t.ring, p)
		}
		if len(r.messages) == 0 {
			continue
		}
		if len(t.ring) > 0 {
			wait.Signal(t.ready)
		}
		return p, r
	}
	return nil, run{}
}

// addRun lets messages wait for a claim.
func (p *queueState) addRun(r run) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unclaimed = append(p.unclaimed, r)
}

// claim returns the next batch of up to size messages, if there is one, and marks it as started. It reports whether more are waiting.
func (p *queueState) claim(size int, now time.Duration) (r run, more bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.unclaimed) > 0 && !p.dropped() {
		first := &p.unclaimed[0]
		n := min(size, len(first.messages))
		r = run{first.number, first.messages[:n:n]}
		first.number, first.messages = first.number+int64(n), first.messages[n:]
		if len(first.messages) == 0 {
			p.unclaimed[0], p.unclaimed = run{}, p.unclaimed[1:]
		}
		if p.markStartedLocked(r, now) {
			return r, len(p.unclaimed) > 0
		}
	}
	return run{}, false
}
