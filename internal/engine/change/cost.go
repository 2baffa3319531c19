package change

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/message"
)

// MostBytes returns an upper bound for the size of a message's record.
func MostBytes(m *message.Message) int64 {
	return int64(maxOverhead + len(m.Topic) + len(m.Body) + len(m.Properties))
}

// IsEmpty reports whether a queue has no message, and none is on its way. The next one probably has to create its files.
func IsEmpty(q *consumequeue.Queue) bool {
	first, end := q.Bounds()
	return first == end && q.NextOffset() <= max(end, q.Reserved())
}

// EmptyQueues returns the number of empty queues to which the change adds a run.
func (c *Change) EmptyQueues() int64 {
	var empty queueSet
	for i := range c.Runs {
		if q, ok := c.Runs[i].Sequence.(*consumequeue.Queue); ok && q != nil {
			empty.addIfEmpty(q)
		}
	}
	return int64(len(empty))
}

// EmptyQueues returns the number of empty light queues that the records name.
func (n *Numbering) EmptyQueues() int64 {
	var empty queueSet
	for _, u := range n.units {
		if u.claim {
			empty.addIfEmpty(u.queue)
		}
	}
	return int64(len(empty))
}

// queueSet allocates only for its first member.
type queueSet map[*consumequeue.Queue]bool

func (s *queueSet) addIfEmpty(q *consumequeue.Queue) {
	if !IsEmpty(q) {
		return
	}
	if *s == nil {
		*s = queueSet{}
	}
	(*s)[q] = true
}
