package producer

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/message"
)

// Selector chooses a message's queue. It receives a copy of the writable queues, sorted by broker name and queue id.
// It may change the copy only during the call. Returning an error or an unlisted queue fails the send.
type Selector func(queues []Queue, m *message.Message, arg any) (Queue, error)

// ByKey sends all messages with the same arg to the same queue. It uses an integer's value and hashes the text of other
// types.
func ByKey(queues []Queue, _ *message.Message, arg any) (Queue, error) {
	var n uint64
	switch id := arg.(type) {
	case int:
		n = uint64(abs(int64(id)))
	case int32:
		n = uint64(abs(int64(id)))
	case int64:
		n = uint64(abs(id))
	case string: // as below, without allocations
		h := fnv.New64a()
		_, _ = h.Write([]byte(id))
		n = h.Sum64()
	default:
		h := fnv.New64a()
		_, _ = fmt.Fprint(h, arg) // writing to a hash cannot fail
		n = h.Sum64()
	}
	return queues[n%uint64(len(queues))], nil
}

// abs returns the absolute value of n, or 0 for math.MinInt64.
func abs(n int64) int64 {
	if n < 0 {
		n = -n
	}
	return max(n, 0)
}

// rounds holds the round-robin position of each topic.
type rounds struct{ table sync.Map } // *atomic.Uint64

// of returns a topic's position. It starts at random, so that producers do not all start with the same queue.
func (r *rounds) of(topic string) *atomic.Uint64 {
	if n, ok := r.table.Load(topic); ok {
		return n.(*atomic.Uint64)
	}
	start := new(atomic.Uint64)
	start.Store(uint64(rand.Uint32()))
	n, _ := r.table.LoadOrStore(topic, start)
	return n.(*atomic.Uint64)
}

// next returns the next queue in turn. It prefers untried brokers, and among them brokers that are neither slow nor hung.
func (r *rounds) next(topic string, queues []Queue, tried []string, l *latencies, h *hung) Queue {
	position := r.of(topic)
	step := func() Queue { return queues[position.Add(1)%uint64(len(queues))] }
	if len(tried) == 0 && l == nil && h.none() {
		return step()
	}
	find := func(good func(broker string) bool) (q Queue, ok bool) {
		for range queues {
			if q = step(); good(q.BrokerName) {
				return q, true
			}
		}
		return q, false
	}
	if untried(queues, tried) == "" && len(tried) > 0 { // all were tried: avoid only the last
		tried = tried[len(tried)-1:]
	}
	preferred := func(broker string) bool {
		if slices.Contains(tried, broker) {
			return false
		}
		slow := l != nil && !l.available(broker)
		return !slow && !h.avoid(broker)
	}
	if q, ok := find(preferred); ok {
		return q
	}
	best := untried(queues, tried)
	if l != nil {
		best = l.best(queues, tried)
	}
	if q, ok := find(func(broker string) bool { return broker == best }); ok {
		return q
	}
	return step()
}

// untried returns a broker that has not been tried, or "".
func untried(queues []Queue, tried []string) string {
	for i := range queues {
		if !slices.Contains(tried, queues[i].BrokerName) {
			return queues[i].BrokerName
		}
	}
	return ""
}
