package change

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Compacted is the set of compacted topics. It may change while it is read.
type Compacted struct {
	// BeforeQueue is called before a queue of such a topic is created. Set it before the first topic.
	BeforeQueue func(topic string, id int32)

	rules atomic.Pointer[rules] // nil without any topic

	mu                sync.Mutex // guards the fields below
	topics, announced []string
	maxRecord         int64

	_     [64]byte // keeps the counters, which each put changes, off the cache line of the fields that it reads
	phase atomic.Uint32
	puts  [2]Puts
	_     [64]byte
}

// rules is one state of the set. It never changes.
type rules struct {
	compacted map[string]bool // false for a topic that is only announced
	any       bool
	maxRecord int64
}

// Set replaces the topics.
func (c *Compacted) Set(topics []string, maxRecord int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.topics, c.maxRecord = slices.Clone(topics), maxRecord
	c.publish()
}

// Announce makes the checks treat more topics as compacted, until the next call. Then see [Compacted.AwaitPuts].
func (c *Compacted) Announce(topics []string, maxRecord int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.announced, c.maxRecord = topics, maxRecord
	c.publish()
}

func (c *Compacted) publish() {
	r := &rules{map[string]bool{}, len(c.topics) > 0, c.maxRecord}
	for _, topic := range c.announced {
		r.compacted[topic] = false
	}
	for _, topic := range c.topics {
		r.compacted[topic] = true
	}
	if len(r.compacted) == 0 {
		r = nil
	}
	c.rules.Store(r)
}

// Any reports whether the set has a topic.
func (c *Compacted) Any() bool {
	r := c.rules.Load()
	return r != nil && r.any
}

// Has reports whether a topic is compacted.
func (c *Compacted) Has(topic string) bool {
	r := c.rules.Load()
	return r != nil && r.compacted[topic]
}

// Restricts reports whether a topic is compacted or announced.
func (c *Compacted) Restricts(topic string) bool { return c.limit(topic) > 0 }

// limit returns the largest record of a topic, or 0 for no limit.
func (c *Compacted) limit(topic string) int64 {
	if r := c.rules.Load(); r != nil {
		if _, ok := r.compacted[topic]; ok {
			return r.maxRecord
		}
	}
	return 0
}

// All yields the topics in no order.
func (c *Compacted) All() iter.Seq[string] {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Values(c.topics)
}

// Check refuses a message that the compaction log of its topic could not take, once it has grown by some bytes.
func (c *Compacted) Check(m *message.Message, growth int) error {
	if limit := c.limit(m.Topic); limit > 0 {
		return CheckCompactable(m, growth, limit)
	}
	return nil
}

// CheckCompactable is [Compacted.Check] for files that take records up to a limit.
func CheckCompactable(m *message.Message, growth int, limit int64) error {
	if key, _ := m.Properties.Get(message.PropertyKeys); strings.TrimFunc(key, compactlog.IsBlank) == "" && !isRecall(m.Properties) {
		return &commitlog.LimitError{What: "key", Text: m.Topic + " is a compacted topic, so each message needs the property " + message.PropertyKeys}
	}
	return checkSize(m.Topic, len(m.Body)+len(m.Properties)+growth, limit)
}

// isRecall reports whether a message only ends a timer, and so never reaches its topic.
func isRecall(p message.Properties) bool {
	_, recalls := p.Get(timerindex.PropertyRecall)
	_, timed := p.Get(message.PropertyTimerDeliverMillis)
	return recalls && timed
}

// CheckSize refuses a body and properties of that many bytes, if the compaction log of a topic could not take them.
func (c *Compacted) CheckSize(topic string, bytes int) error {
	return checkSize(topic, bytes, c.limit(topic))
}

func checkSize(topic string, bytes int, limit int64) error {
	if size := int64(maxOverhead + len(topic) + bytes); limit > 0 && size > limit {
		return &commitlog.LimitError{What: "record of a compacted topic", Size: size, Limit: limit}
	}
	return nil
}

// MaxGrowth is the most bytes that a service adds to a message while it waits.
const MaxGrowth = 128

// Destination returns the topic that the message of a record is meant for, and how much it may grow on its way there.
func Destination(r *commitlog.Record) (topic []byte, growth int) {
	switch string(r.Topic) {
	case names.ScheduleTopic:
	case names.TimerTopic, names.HalfTopic:
		growth = MaxGrowth
	default:
		return r.Topic, 0
	}
	growth += derive.ClaimRoom(string(message.Lookup(r.Properties, message.PropertyMultiDispatch)))
	return message.Lookup(r.Properties, message.PropertyRealTopic), growth
}

// Version stands for a state of the set.
type Version struct{ rules *rules }

// Version returns the present state.
func (c *Compacted) Version() Version { return Version{c.rules.Load()} }

// CheckAgain repeats [Compacted.Check] for the records of a change, if the set has changed since its messages were checked.
func (c *Change) CheckAgain(checked Version) error {
	set := &c.encoder.Compacted
	if set.Version() == checked {
		return nil
	}
	for rest := c.Records; len(rest) > 0; {
		r, err := commitlog.Decode(rest)
		if err != nil {
			return err
		}
		if topic, growth := Destination(&r); set.Restricts(string(topic)) {
			m := r.Message()
			m.Topic = string(topic)
			if err := set.Check(m, growth); err != nil {
				return err
			}
		}
		rest = rest[r.Size:]
	}
	return nil
}

// Puts counts the puts between their check and their append.
type Puts struct{ n atomic.Int64 }

// BeginPut must precede the check of a new message. Call End of the result once it is stored or refused.
func (c *Compacted) BeginPut() *Puts {
	p := &c.puts[c.phase.Load()%2]
	p.n.Add(1)
	return p
}

// End ends a put.
func (p *Puts) End() { p.n.Add(-1) }

// AwaitPuts waits for the puts that may have passed their check before the call. Calls must not overlap.
func (c *Compacted) AwaitPuts(ctx context.Context) error {
	for range c.puts { // new puts use the other counter, so this one reaches 0 even under load
		for old := &c.puts[(c.phase.Add(1)+1)%2]; old.n.Load() > 0 && ctx.Err() == nil; {
			wait.For(ctx, time.Millisecond)
		}
	}
	return ctx.Err()
}
