package simulation

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/message"
)

// ordersByKey reports whether the first crew of a history has OrderByKey.
func ordersByKey(seed uint64) bool { return seed%7 == 3 && !pops(seed) }

// addOrderKey gives three of four messages one of two keys.
func (w *world) addOrderKey(m *sent) {
	if w.usesOrderKeys && m.Topic == jobTopic && m.Flag%4 != 0 {
		m.set(message.PropertyOrderKey, fmt.Sprint("key", m.Flag%2))
	}
}

func (c *crew) hasOrder() bool { return c.Ordered || c.OrderByKey }

// orderKey names the jobs that wait for each other. The zero value stands for no order.
type orderKey struct {
	queueID int32
	name    string
}

func (c *crew) keyOf(j *job) orderKey {
	name := string(message.Lookup(j.Properties, message.PropertyOrderKey))
	switch {
	case c.Ordered:
		return orderKey{j.QueueID, "the queue"}
	case c.OrderByKey && name != "":
		return orderKey{j.QueueID, name}
	}
	return orderKey{}
}

// sharesKey reports whether two different jobs have one key.
func (c *crew) sharesKey(a, b *job) bool {
	return a != b && c.keyOf(a) != orderKey{} && c.keyOf(a) == c.keyOf(b)
}

// age is the physical offset at which a job has joined its key.
func (j *job) age() int64 { return cmp.Or(j.redrivenAt, j.PhysicalOffset) }

// checkOrder fails if a job overtakes an older one of its key. before holds the earlier jobs of the same answer.
func (w *world) checkOrder(c *crew, j *job, before []*receipt) {
	for _, e := range w.model.jobsOf(c) {
		staged := e.handouts+e.unanswered >= c.MaxAttempts && !w.healthy() // its dead letter may not have reached the file
		inRun := slices.ContainsFunc(before, func(h *receipt) bool { return h.state == e && (c.pops || h.inRun) })
		if c.sharesKey(e, j) && e.age() < j.age() && e.isPending() && !e.repeats && !staged && !inRun {
			fail("the ordered job #%d overtakes #%d", j.Flag, e.Flag)
		}
	}
}

// secureEarlierAcks follows the handout of a job. The log up to a physical offset then has the ends of all earlier jobs of its key.
func (w *world) secureEarlierAcks(c *crew, j *job, end int64) {
	for _, e := range w.model.jobsOf(c) {
		if c.sharesKey(e, j) && e.ackedUnharmed && w.unharmed() {
			e.acked = min(e.acked, fact(end))
		}
	}
}
