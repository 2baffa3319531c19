package consumption

import (
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Tables holds the settings that tell whose a retry topic is.
type Tables struct {
	Offsets *config.ConsumerOffsets
	Topics  *config.Topics
	Groups  *config.SubscriptionGroups
}

// Owner returns the group for which r is in a retry topic or a dead-letter topic, or "" for any other topic. Groups and topics
// may contain "_", so the tables decide where a name is split.
func (t Tables) Owner(topic string, r *commitlog.Record) string {
	if group, ok := strings.CutPrefix(topic, names.DeadLetterPrefix); ok {
		return group
	}
	name, ok := strings.CutPrefix(topic, names.RetryPrefix)
	if !ok {
		return ""
	}
	owner, _, _ := strings.Cut(propertyOf(r, reserved.Owner), " ")
	beforePlus, _, _ := strings.Cut(name, "+")
	for _, group := range [...]string{owner, beforePlus, propertyOf(r, reserved.OriginGroup)} {
		if _, ok := names.CutPopRetry(topic, group); ok && group != "" {
			return group
		}
	}
	popped := propertyOf(r, reserved.FirstPop) != ""
	if sentBack := propertyOf(r, message.PropertyRetryTopic) != ""; sentBack {
		if !popped || t.Reads(name, topic) {
			return name
		}
	}
	best, most := name, 0
	for pair := range origin.Splits(topic) {
		if n := t.countSigns(topic, pair, popped); n > most && origin.IsFor(pair.Group, topic, message.Properties(r.Properties)) {
			best, most = pair.Group, n
		}
	}
	return best
}

// countSigns counts the entries that support one reading of a retry topic's name.
func (t Tables) countSigns(topic string, p origin.Pair, popped bool) (n int) {
	_, isGroup := t.Groups.Table.Get(p.Group)
	_, isTopic := t.Topics.Table.Get(p.Topic)
	for _, sign := range [...]bool{t.Reads(p.Group, topic), t.Reads(p.Group, p.Topic), popped && isGroup, popped && isTopic} {
		if sign {
			n++
		}
	}
	return n
}

// Reads reports whether a group has an offset in a topic.
func (t Tables) Reads(group, topic string) bool {
	_, ok := t.Offsets.Table.Get(topic + "@" + group)
	return ok
}
