package core

import (
	"cmp"
	"strings"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/message"
)

// Now returns the time of the store's clock in Unix ms.
func (c *Core) Now() int64 { return c.Sends.now() }

// MaxBody returns the size of the largest body that the store takes with any properties, in bytes.
func (c *Core) MaxBody() int {
	n := int(cmp.Or(c.settings().MaxMessageSize, c.dialect.MaxMessageSize))
	if c.dialect.LimitsWholeRecord {
		const restOfRecord = 32 << 10
		return max(n-restOfRecord, n/2)
	}
	return n
}

// queueTurns counts the sends of each topic, by the hash of its name.
type queueTurns [1021]atomic.Uint32

// placeTyped checks a send with a type against its topic and chooses its queue, as RocketMQ's proxy does.
func (c *Sends) placeTyped(s *SendRequest, t *meta.Topic) error {
	mixed := t.Type == "MIXED" || t.Type == "" && s.MixedByDefault // pops of such a topic ignore priorities
	switch takes := cmp.Or(t.Type, "NORMAL"); {
	case t.Perm&c.settings().Permission&config.PermWrite == 0 || t.WriteQueues <= 0:
		return refusal.Forbidden.Errorf("topic %s has no writable queue on this broker: check the permissions of both", s.Topic)
	case takes != s.Type && (!mixed || s.Type == jobs.PriorityType):
		return refusal.WrongType.Errorf("topic %s takes messages of type %s, not %s: use a topic with +message.type=%[3]s", s.Topic, takes, s.Type)
	case s.ShardingKey != "":
		s.QueueID = shardOf(s.ShardingKey, t.WriteQueues)
	default:
		turn := c.turns[uint32(message.HashString(s.Topic))%uint32(len(c.turns))].Add(1) - 1
		s.QueueID = int32(turn % uint32(t.WriteQueues))
	}
	return nil
}

// queueByPriority returns the queue for a message's priority, or the named one if it has none. A retry keeps its queue.
func (c *Sends) queueByPriority(s *SendRequest, p message.Properties, named int32) (int32, error) {
	if !p.Mentions(message.PropertyPriority) || s.address != nil {
		return named, nil
	}
	m := message.Message{Properties: p}
	level, text := m.Priority(), m.Property(message.PropertyPriority)
	switch {
	case text == "" || text == "-1": // Java's value for none
		return named, nil
	case level < 0:
		return 0, refusal.IllegalMessage.Errorf("property %s: %.80q is not a priority: want a number from 0 up", message.PropertyPriority, text)
	case m.OrderKey() != "":
		return 0, refusal.IllegalMessage.Errorf("a priority would break the order of a message group: set %s or %s", message.PropertyPriority, message.PropertyOrderKey)
	case !s.ranked:
		c.warnOfPriority(s.Topic)
	}
	return min(level, s.writeQueues-1), nil
}

func (c *Sends) warnOfPriority(topic string) {
	if _, warned := c.unranked.Load(topic); !warned {
		c.unranked.Store(strings.Clone(topic), true)
		c.log.Warn("messages have a priority, but pops of their topic ignore it: give the topic +message.type=PRIORITY", "topic", topic)
	}
}

// checkPriority refuses a message of a batch whose priority belongs in another queue. The response could not name that queue.
func (c *Sends) checkPriority(s *SendRequest, m *message.Message) error {
	id, err := c.queueByPriority(s, m.Properties, m.QueueID)
	if err == nil && id != m.QueueID {
		return refusal.IllegalMessage.Errorf("priority %d belongs in queue %d, not %d: send one batch for each priority", m.Priority(), id, m.QueueID)
	}
	return err
}

// shardOf returns the queue of a message group: the jump consistent hash of its Java hash code. The proxy uses the same,
// so a group keeps its queue when its producers move between the two.
func shardOf(key string, queues int32) (queue int32) {
	for state := uint64(message.HashString(key)); ; {
		state = state*2862933555777941757 + 1
		next := float64(queue+1) / (float64(int32(state>>33)+1) / (1 << 31))
		if next < 0 || next >= float64(queues) {
			return queue
		}
		queue = int32(next)
	}
}
