package change

import (
	"iter"
	"maps"
	"strings"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/message"
)

// Compacted is the set of compacted topics. It may change while it is read.
type Compacted struct {
	// BeforeQueue is called before a queue of such a topic is created. Set it before the first topic.
	BeforeQueue func(topic string, id int32)

	limits atomic.Pointer[map[string]int64] // the largest record of each topic; nil without any
}

// Set replaces the topics.
func (c *Compacted) Set(topics []string, maxRecord int64) {
	if len(topics) == 0 {
		c.limits.Store(nil)
		return
	}
	limits := map[string]int64{}
	for _, topic := range topics {
		limits[topic] = maxRecord
	}
	c.limits.Store(&limits)
}

func (c *Compacted) load() map[string]int64 {
	if limits := c.limits.Load(); limits != nil {
		return *limits
	}
	return nil
}

// Any reports whether the set has a topic.
func (c *Compacted) Any() bool { return c.limits.Load() != nil }

// Has reports whether a topic is compacted.
func (c *Compacted) Has(topic string) bool { return c.Any() && c.load()[topic] > 0 }

// All yields the topics in no order.
func (c *Compacted) All() iter.Seq[string] { return maps.Keys(c.load()) }

// Check refuses a message that the compaction log of its topic could not take, once it has grown by some bytes.
func (c *Compacted) Check(m *message.Message, growth int) error {
	if !c.Has(m.Topic) {
		return nil
	}
	if key, _ := m.Properties.Get(message.PropertyKeys); strings.TrimFunc(key, compactlog.IsBlank) == "" && !isRecall(m.Properties) {
		return &commitlog.LimitError{What: "key", Text: m.Topic + " is a compacted topic, so each message needs the property " + message.PropertyKeys}
	}
	return c.CheckSize(m.Topic, len(m.Body)+len(m.Properties)+growth)
}

// isRecall reports whether a message only ends a timer, and so never reaches its topic.
func isRecall(p message.Properties) bool {
	_, recalls := p.Get(timerindex.PropertyRecall)
	_, timed := p.Get(message.PropertyTimerDeliverMillis)
	return recalls && timed
}

// CheckSize refuses a body and properties of that many bytes, if the compaction log of a topic could not take them.
func (c *Compacted) CheckSize(topic string, bytes int) error {
	if size, limit := int64(maxOverhead+len(topic)+bytes), c.load()[topic]; limit > 0 && size > limit {
		return &commitlog.LimitError{What: "record of a compacted topic", Size: size, Limit: limit}
	}
	return nil
}
