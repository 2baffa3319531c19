package core

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// checkAttributes refuses changes that the broker cannot honor. The caller holds the turn to configure.
func (c *Topics) checkAttributes(t *meta.TopicSpec) error {
	changes := meta.AttributeChanges(t.Attributes)
	if err := changes.Check(); err != nil {
		return err
	}
	age := changes.Age()
	compacted, _ := changes.Policy()
	switch {
	case age == 0, !c.settings().ReserveTime:
		return nil
	case compacted || c.isCompacted(t.Name):
		return refusal.Invalid.Errorf("topic %s is compacted, and keeps its last values at any age: leave %s out", t.Name, meta.AgeAttribute)
	case names.OfStore(t.Name):
		return refusal.Invalid.Errorf("topic %s belongs to the store: leave %s out", t.Name, meta.AgeAttribute)
	}
	return checkAge(t.Name, age, c.store.Retention().MaxAge)
}

func checkAge(topic string, age, ofLog time.Duration) error {
	if ofLog > 0 && age > ofLog {
		return refusal.Invalid.Errorf("the log cannot keep topic %s for %s=%d hours with fileReservedTime=%.6g: lower the first with updateTopic, raise the second, or use topicReservedTime",
			topic, meta.AgeAttribute, age/time.Hour, ofLog.Hours())
	}
	return nil
}

// CheckLogAge refuses an age of the log that is below that of a topic.
func (c *Core) CheckLogAge(ofLog time.Duration) error {
	if !c.settings().ReserveTime {
		return nil
	}
	ages := c.topics.Ages()
	for _, topic := range slices.Sorted(maps.Keys(ages)) {
		if err := checkAge(topic, ages[topic], ofLog); err != nil {
			return err
		}
	}
	return nil
}

// followAges makes retention obey the ages of topics from now on. A broker without any has no such rule, so retention stays idle.
// The caller holds the turn to configure.
func (c *state) followAges(ctx context.Context) error {
	if !c.settings().ReserveTime {
		c.log.Warn("the attribute " + meta.AgeAttribute + " of a topic removes nothing, as in RocketMQ: to obey it, set reserveTimeEnable=true")
		return nil
	}
	rules := c.store.Retention()
	rules.TopicAge = c.ageOf
	return c.store.SetRetention(ctx, rules)
}

// ageOf is the store's TopicAge. A member's store outlives the core, whose table is then out of date.
func (c *state) ageOf(topic string) time.Duration {
	switch age := c.topics.Age(topic); {
	case age > 0 && c.closed.Load():
		return 0
	case age == 0 && c.otherAges != nil:
		return c.otherAges(topic)
	default:
		return age
	}
}

// resumeAges gives a store the ages that the table has at the start.
func (c *Core) resumeAges(ctx context.Context) error {
	if len(c.topics.Ages()) == 0 {
		return nil
	}
	if err := c.CheckLogAge(c.store.Retention().MaxAge); err != nil {
		c.log.Warn("a topic loses its messages early", "err", err)
	}
	return c.followAges(ctx)
}
