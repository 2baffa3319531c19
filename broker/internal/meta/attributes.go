package meta

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
)

// AttributeChanges edits the attributes of a 5.x topic or group: the key "+name" sets one, and "-name" removes one.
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
		"message.type":   {"NORMAL", "FIFO", "DELAY", "TRANSACTION", "LITE", jobs.PriorityType, "MIXED", "UNSPECIFIED"},
		"queue.type":     {"SimpleCQ"},
		"cleanup.policy": {"DELETE", compactlog.PolicyCompaction},
	}
	for _, key := range slices.Sorted(maps.Keys(c)) {
		name, value := strings.TrimPrefix(key, "+"), c[key]
		var why string
		switch values, known := allowed[name]; {
		case strings.HasPrefix(key, "-"), slices.Contains(values, value), name == AgeAttribute && (value == "-1" || parseAge(value) > 0):
			continue
		case name == AgeAttribute:
			why = fmt.Sprintf("want 1 to %d hours, or -1 for the age of the log", maxAgeHours)
		case known:
			why = fmt.Sprintf("want one of %v", values)
		default:
			why = whyNot(key) + "; a topic takes message.type, cleanup.policy and " + AgeAttribute
		}
		return fmt.Errorf("unsupported attribute %.80s=%.80s: %s", key, value, why)
	}
	return nil
}

// whyNot says why the broker takes no attribute with a key.
func whyNot(key string) string {
	if strings.HasPrefix(strings.TrimPrefix(key, "+"), "lite.") {
		return "this broker has no lite consumers, and lite topics expire with the log"
	}
	return "RocketMQ has no such attribute here"
}

// AgeAttribute holds the hours for which a topic keeps its messages.
const AgeAttribute = "reserve.time"

// maxAgeHours is also the limit of fileReservedTime.
const maxAgeHours = 10_000 * 24

// parseAge returns 0 for a value of AgeAttribute that sets no limit.
func parseAge(text string) time.Duration {
	hours, err := strconv.Atoi(text)
	if err != nil || hours < 0 || hours > maxAgeHours {
		return 0
	}
	return time.Duration(hours) * time.Hour
}

func ageOf(t *config.Topic) time.Duration {
	if text, ok := t.Attributes.Get(AgeAttribute); ok && !compactlog.IsCompacted(t) {
		return parseAge(text)
	}
	return 0
}

// Age returns the age that the changes give to a topic, or 0.
func (c AttributeChanges) Age() time.Duration {
	var attributes config.Map[string, string]
	c.applyTo(&attributes)
	text, _ := attributes.Get(AgeAttribute)
	return parseAge(text)
}

// Age returns how long a topic keeps its messages, or 0 if it has no limit of its own.
func (t *Topics) Age(name string) (age time.Duration) {
	t.ReadEntry(name, func(c *config.Topic) { age = ageOf(c) })
	return age
}

// Ages returns the ages above 0, by topic.
func (t *Topics) Ages() map[string]time.Duration {
	t.mu.RLock()
	defer t.mu.RUnlock()
	ages := map[string]time.Duration{}
	for name, c := range t.entries.All() {
		if age := ageOf(c); age > 0 {
			ages[name] = age
		}
	}
	return ages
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
