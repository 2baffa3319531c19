package simulation

import (
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/change"
)

// rulesTopics reports whether the history of a seed has Retention.Topic instead of TopicAge.
func rulesTopics(seed uint64) bool { return seed%37 == 7 && !isOlder(seed) && !isUniform(seed) }

// rareLimit is the MaxBytes of rareTopic.
func (m *model) rareLimit() int64 { return m.shape.SegmentSize }

// topicRules is Retention.Topic.
func (m *model) topicRules(topic string) rocketstore.TopicRules {
	if topic == rareTopic {
		return rocketstore.TopicRules{MaxAge: rocketstore.Forever, MaxBytes: m.rareLimit()}
	}
	return rocketstore.TopicRules{DropFinished: topic == jobTopic}
}

// topicRulesTake reports whether the rules of its topic may take a message.
func (m *model) topicRulesTake(r *record) bool {
	switch string(r.Topic) {
	case rareTopic:
		bytes := int64(0)
		for _, later := range m.log {
			if later.PhysicalOffset >= r.PhysicalOffset && string(later.Topic) == rareTopic {
				bytes += int64(later.Size)
			}
		}
		return bytes > m.rareLimit()/10 || m.skipped // a write as large as the limit leaves an eighth of it
	case jobTopic:
		return !slices.ContainsFunc(m.crews, func(c *crew) bool {
			j := c.jobs[r]
			return c.queue != nil && j != nil && j.isPending() && !j.touched() && !j.erratic()
		})
	}
	return false
}

// isTopicFull reports whether the limit of rareTopic has rightly refused a write.
func (w *world) isTopicFull(err error) bool {
	full, ok := errors.AsType[*change.TopicError](err)
	return ok && full.Topic == rareTopic && (full.Size > w.model.rareLimit() || w.opts.Retention.RefuseWhenFull)
}

// checkRareLimit checks that puts have not passed the limit by more than its margin. It follows a round.
func (w *world) checkRareLimit() {
	rules, bytes := &w.opts.Retention, int64(0)
	if rules.Topic == nil || rules.RefuseWhenFull || !w.unharmed() {
		return
	}
	for _, r := range w.model.readable() {
		if string(r.Topic) == rareTopic && isMessage(r) {
			bytes += int64(r.Size)
		}
	}
	if bytes > w.model.rareLimit() {
		fail("a round has left %d bytes of a topic whose limit is %d", bytes, w.model.rareLimit())
	}
}
