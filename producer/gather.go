package producer

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of gathering.
const (
	maxGathered      = 16 << 10 // bytes of a message; a larger one gains little, and its properties could overflow in a batch
	maxBatchBytes    = 1 << 20
	maxBatchMessages = batchbody.MaxSpread
	minBatchBytes    = 2 * maxGathered // below this limit, single requests are better than a round trip for each batch

	// A refusal keeps batches smaller for a time. It grows tenfold while the broker stores no batch.
	minShrunkFor = time.Second
	maxShrunkFor = 1000 * time.Second

	// RocketMQ acknowledges and drops a batch whose records exceed a segment of its log. Each record adds the topic and
	// at most recordOverhead bytes to its message: a header, and the broker's properties.
	maxRecordBytes = 128 << 10
	recordOverhead = 256
)

// gatherable reports whether a message means the same to a broker in a batch as alone, if its properties allow that.
func (r *prepared) gatherable() bool {
	plain := r.sysFlag == 0 && r.kind == traces.Normal && !r.reply
	if !plain || len(r.body) == 0 || r.itemSize() > maxGathered {
		return false
	}
	brokersTopic := strings.HasPrefix(r.topic, names.RetryPrefix) || strings.HasPrefix(r.topic, names.DeadLetterPrefix) ||
		strings.HasPrefix(r.topic, names.SystemPrefix)
	return !brokersTopic
}

// needsOwnRequest reports whether RocketMQ acts on a property only in the header of a single send.
func needsOwnRequest(name, value string) bool {
	switch name {
	case message.PropertyWait:
		return value != "true" && value != "false"
	case message.PropertyDelay, message.PropertyTransactionPrepared, "POP_CK":
		return true
	case message.PropertyOrderKey:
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

	mu       sync.Mutex
	lanes    map[int32]*lane
	shared   *lane // see laneFor
	spreads  bool  // see client.TakesSpread
	proof    proof
	ours     bool        // see client.IsOurs
	familiar atomic.Bool // the broker has stored a message and takes batches; may be read without the lock

	limit       int // bytes of a batch, until limitEnds
	limitEnds   time.Time
	shrunkFor   time.Duration // the time of the last limit; 0 after a stored batch
	recordLimit int           // bytes of a batch's records in RocketMQ's log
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
		t = &brokerTopic{p: p, addr: addr, lanes: map[int32]*lane{}, recordLimit: maxRecordBytes}
		t.shared = t.newLane(Queue{Topic: q.Topic, BrokerName: q.BrokerName})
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
	l := t.laneFor(s.queueFor)
	fits := s.prepared.gathers && s.short && s.mode != Oneway
	gathers := fits && t.takesBatch(s.prepared.checks) && t.batchLimit(s.began) >= minBatchBytes
	worthGathering := gathers && l.flying >= fewFlying
	switch {
	case !l.isClear() || worthGathering:
		l.add(s, to, gathers)
		return true
	case fits:
		l.flying++
		s.lane, s.epoch = l, t.proof.epoch
	}
	return false
}

// leaveLane records the end of a request that has left at once. The response may be nil.
func (s *send) leaveLane(resp *remoting.Command) {
	l := s.lane
	if l == nil {
		if t := s.topic.Load(); t != nil && resp != nil && !isStored(resp) {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.learn(0, 0, resp)
		}
		return
	}
	s.lane = nil
	l.topic.mu.Lock()
	defer l.topic.mu.Unlock()
	l.flying--
	l.topic.learn(s.prepared.checks, s.epoch, resp)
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

// batchLimit returns the size of the largest batch, in bytes.
func (t *brokerTopic) batchLimit(now time.Time) int {
	if now.Before(t.limitEnds) {
		return t.limit
	}
	return min(maxBatchBytes, t.p.opts.MaxMessageSize)
}

// learnFromBatch adapts the size of batches to a response, and reports whether the batch is certainly not stored.
func (t *brokerTopic) learnFromBatch(d *load, resp *remoting.Command) (notStored bool) {
	switch {
	case !isStored(resp):
		t.shrinkBatches(len(d.body))
		return !t.p.mayBeStored(t.addr, resp, nil)
	case isDropped(resp):
		t.recordLimit = min(t.recordLimit, d.lane.recordBytes(len(d.riders), len(d.body))/2)
		return true
	}
	t.shrunkFor = 0
	return false
}

// shrinkBatches follows the refusal of a batch, which may have been too large for the broker.
func (t *brokerTopic) shrinkBatches(refused int) {
	now := time.Now()
	if !now.Before(t.limitEnds) {
		t.shrunkFor *= 10
	}
	t.shrunkFor = min(max(t.shrunkFor, minShrunkFor), maxShrunkFor)
	t.limit, t.limitEnds = min(t.batchLimit(now), refused/2), now.Add(t.shrunkFor)
}
