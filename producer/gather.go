package producer

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// Limits of gathering.
const (
	maxGathered      = 16 << 10 // bytes of a message; a larger one gains little, and its properties could overflow in a batch
	maxBatchBytes    = 1 << 20
	maxBatchMessages = 4096
	minBatchBytes    = 2 * maxGathered // below this limit, single requests are better than a round trip for each batch
	shrunkFor        = time.Second     // how long a refusal keeps batches smaller
)

// gatherable reports whether a message means the same to a broker in a batch as alone, if its properties allow that.
func (r *prepared) gatherable() bool {
	return r.sysFlag == 0 && r.kind == trace.Normal && !r.reply && len(r.body) > 0 && r.itemSize() <= maxGathered &&
		!strings.HasPrefix(r.topic, systopic.RetryPrefix) && !strings.HasPrefix(r.topic, systopic.DeadLetterPrefix) &&
		!strings.HasPrefix(r.topic, systopic.SystemPrefix)
}

// needsOwnRequest reports whether RocketMQ acts on a property only in the header of a single send.
func needsOwnRequest(name, value string) bool {
	switch name {
	case message.PropertyWait:
		return value != "true" && value != "false"
	case message.PropertyDelay, message.PropertyTransactionPrepared, "POP_CK":
		return true
	case "__SHARDINGKEY":
		return false
	}
	return name[0] == '_' || strings.HasPrefix(name, "INNER_") || strings.HasPrefix(name, "TIMER_")
}

// brokerTopics holds the lanes of a producer, by broker name and topic.
type brokerTopics struct {
	mu    sync.RWMutex
	table map[[2]string]*brokerTopic
}

// brokerTopic is one topic at the address of one broker.
type brokerTopic struct {
	p    *Producer
	addr string

	mu    sync.Mutex
	lanes map[int32]*lane
	// RocketMQ skips checks for a batch: 4.9 the right to the topic, 5.x the key for a compacted topic. So a batch leaves
	// only after the broker has stored a single message of the same sort. stored stays false for a broker that is too old.
	stored        atomic.Bool // may be read without the lock
	storedKeyless bool
	limit         int // bytes of a batch, until limitEnds
	limitEnds     time.Time
}

// topicAt returns the topic of a queue at an address. After a broker has moved, the sends at its old address hold up no others.
func (p *Producer) topicAt(q *Queue, addr string) *brokerTopic {
	all, key := &p.topics, [2]string{q.BrokerName, q.Topic}
	all.mu.RLock()
	t := all.table[key]
	all.mu.RUnlock()
	if t != nil && t.addr == addr {
		return t
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if t = all.table[key]; t == nil || t.addr != addr {
		t = &brokerTopic{p: p, addr: addr, lanes: map[int32]*lane{}}
		all.table[key] = t
	}
	return t
}

// moveTo sets the topic of the next try. It waits for an abort that relies on the lock of the last one.
func (s *send) moveTo(t *brokerTopic) {
	if last := s.topic.Load(); last != nil {
		last.mu.Lock()
		defer last.mu.Unlock()
	}
	s.topic.Store(t)
}

// gather lets the try wait in its lane if that is busy, and reports whether it does. The receiver then gets
// the outcome. Otherwise the caller sends it at once, and calls leaveLane when that request has ended.
func (s *send) gather(to receiver) (waits bool) {
	t := s.topic.Load()
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lanes[s.queueFor.QueueID]
	if l == nil {
		l = &lane{topic: t, queue: s.queueFor, sent: map[*load]struct{}{}}
		t.lanes[s.queueFor.QueueID] = l
	}
	fits := s.prepared.gathers && s.short && s.mode != Oneway
	gathers := fits && t.takesBatch(!s.prepared.keyed) && t.batchLimit(s.began) >= minBatchBytes
	switch {
	case !l.isClear() || gathers && l.flying >= fewFlying:
		l.add(s, to, gathers)
		return true
	case fits:
		l.flying++
		s.lane = l
	}
	return false
}

// leaveLane notes the end of a request that has left at once. The response may be nil.
func (s *send) leaveLane(resp *remoting.Command) {
	l := s.lane
	if l == nil {
		return
	}
	s.lane = nil
	l.topic.mu.Lock()
	defer l.topic.mu.Unlock()
	l.flying--
	l.topic.learn(!s.prepared.keyed, true, resp)
	l.rest()
}

// abort ends the current try, if there is one. Any goroutine may call it.
func (s *send) abort(cause error) {
	s.rpc.Abort(cause)
	t := s.topic.Load()
	if t == nil {
		return
	}
	t.mu.Lock()
	if s.topic.Load() != t || s.seat.load == nil { // a later try sees the cause by itself
		t.mu.Unlock()
		return
	}
	report := s.seat.load.lane.remove(s.seat.load, s.seat.index, cause)
	t.mu.Unlock()
	report()
}

// learn notes what an answer shows about the broker. telling is true if it answers a single message that could have been gathered.
// Without a response, another broker may have the address by now.
func (t *brokerTopic) learn(keyless, telling bool, resp *remoting.Command) {
	if resp == nil {
		t.stored.Store(false)
		t.storedKeyless = false
		return
	}
	if !telling {
		return
	}
	if _, stored := statusOf(resp.Code); stored {
		t.stored.Store(client.TakesBatches(t.p.client, t.addr, resp))
		t.storedKeyless = t.storedKeyless || keyless
	} else if resp.Code == remoting.MessageIllegal && keyless {
		t.storedKeyless = false
	}
}

// takesBatch reports whether messages may travel as a batch. keyless is true if any of them has no key.
func (t *brokerTopic) takesBatch(keyless bool) bool {
	return t.stored.Load() && (t.storedKeyless || !keyless)
}

// batchLimit returns the size of the largest batch, in bytes.
func (t *brokerTopic) batchLimit(now time.Time) int {
	if now.Before(t.limitEnds) {
		return t.limit
	}
	return min(maxBatchBytes, t.p.opts.MaxMessageSize)
}

// shrinkBatches follows the refusal of a batch, which may have been too large for the broker.
func (t *brokerTopic) shrinkBatches(refused int) {
	now := time.Now()
	t.limit, t.limitEnds = min(t.batchLimit(now), refused/2), now.Add(shrunkFor)
}
