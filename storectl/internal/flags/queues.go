package flags

import (
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// Queues holds --topic and --queue.
type Queues struct {
	Topics   Several[string]
	QueueIDs Several[int32]
}

// Places returns each combination of a chosen topic and a chosen queue. They do not overlap.
func (c *Queues) Places() (all []read.QueueFilter) {
	for _, topic := range c.Topics.OrZero() {
		if len(c.QueueIDs) == 0 {
			all = append(all, read.QueueFilter{Topic: topic})
		}
		for _, id := range c.QueueIDs {
			all = append(all, read.QueueFilter{Topic: topic, Queue: &id})
		}
	}
	return all
}
