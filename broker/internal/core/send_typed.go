package core

import (
	"cmp"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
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
	switch takes := cmp.Or(t.Type, "NORMAL"); {
	case t.Perm&c.settings().Permission&config.PermWrite == 0 || t.WriteQueues <= 0:
		return refusal.Forbidden.Errorf("topic %s has no writable queue on this broker: check the permissions of both", s.Topic)
	case takes != s.Type && takes != "MIXED" && (t.Type != "" || !s.MixedByDefault):
		return refusal.WrongType.Errorf("topic %s takes messages of type %s, not %s: use a topic with +message.type=%[3]s", s.Topic, takes, s.Type)
	case s.ShardingKey != "":
		s.QueueID = shardOf(s.ShardingKey, t.WriteQueues)
	default:
		turn := c.turns[uint32(message.HashString(s.Topic))%uint32(len(c.turns))].Add(1) - 1
		s.QueueID = int32(turn % uint32(t.WriteQueues))
	}
	return nil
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
