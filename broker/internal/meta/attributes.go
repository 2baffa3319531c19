package meta

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
)

// AttributeChanges edits the attributes of a 5.x topic: the key "+name" sets one, and "-name" removes one.
type AttributeChanges map[string]string

// ParseAttributeChanges reads "+a=1,-b".
func ParseAttributeChanges(text string) AttributeChanges {
	changes := AttributeChanges{}
	for item := range strings.SplitSeq(strings.Clone(text), ",") {
		if key, value, _ := strings.Cut(strings.TrimSpace(item), "="); key != "" {
			changes[key] = value
		}
	}
	return changes
}

// Check refuses attributes that this broker cannot honor. With another queue type, for example, RocketMQ would
// look for the topic's queues in the wrong directory.
func (c AttributeChanges) Check() error {
	allowed := map[string][]string{
		"message.type":   {"NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED", "UNSPECIFIED"},
		"queue.type":     {"SimpleCQ"},
		"cleanup.policy": {"DELETE", compactlog.PolicyCompaction},
		"reserve.time":   {"-1"},
	}
	for key, value := range c {
		if strings.TrimPrefix(key, "+") == compactlog.PolicyAttribute && !slices.Contains(allowed[compactlog.PolicyAttribute], value) {
			return fmt.Errorf("unsupported attribute %s=%.80s: want one of %v", key, value, allowed[compactlog.PolicyAttribute])
		}
		if !strings.HasPrefix(key, "-") && !slices.Contains(allowed[strings.TrimPrefix(key, "+")], value) {
			return fmt.Errorf("unsupported attribute %.80s=%.80s: want +message.type= and one of %v", key, value, allowed["message.type"])
		}
	}
	return nil
}

// Policy reports whether the changes ask for compaction, and whether they concern the cleanup policy at all.
func (c AttributeChanges) Policy() (compacted, named bool) {
	const untouched = "?"
	var t config.Topic
	t.Attributes.Set(compactlog.PolicyAttribute, untouched)
	c.applyTo(&t.Attributes)
	value, _ := t.Attributes.Get(compactlog.PolicyAttribute)
	return compactlog.IsCompacted(&t), value != untouched
}

func (c AttributeChanges) applyTo(attributes *config.Map[string, string]) {
	for _, key := range slices.Sorted(maps.Keys(c)) {
		if name, remove := strings.CutPrefix(key, "-"); remove {
			attributes.Delete(name)
		} else {
			attributes.Set(strings.TrimPrefix(key, "+"), c[key])
		}
	}
}
