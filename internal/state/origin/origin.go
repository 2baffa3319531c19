// Package origin finds the original topic and the consumer group of a message in a derived topic.
//
//	derived topic                              group       original topic
//	delays, timers, half messages              none        the property REAL_TOPIC
//	%DLQ%GROUP, %RETRY%GROUP                   GROUP       the property RETRY_TOPIC
//	%RETRY%GROUP_TOPIC, %RETRY%GROUP+TOPIC     GROUP       TOPIC; these hold the retries of POP
//
// Groups and topics may contain "_", so a name can have several readings. The property POP_OWNER selects one. RocketMQ does
// not write that property.
package origin

import (
	"cmp"
	"iter"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Pair is an original topic, and the group for which a copy was made. Group is empty for a message that only waits.
type Pair struct{ Group, Topic string }

// Derived reports whether a topic holds messages that were sent to other topics. The records of a light queue name their own.
func Derived(topic string) bool { return parks(topic) || OfGroup(topic) || names.IsLight(topic) }

// OfGroup reports whether a topic holds the retries or the dead letters of a group.
func OfGroup(topic string) bool {
	return strings.HasPrefix(topic, names.RetryPrefix) || strings.HasPrefix(topic, names.DeadLetterPrefix)
}

// parks reports whether a topic's messages name their destination in REAL_TOPIC.
func parks(topic string) bool {
	return names.ReadByStore(topic) || topic == names.GiveUpTopic || topic == names.TimerTopic || topic == names.RocksDBHalfTopic
}

// Of appends every possible origin of a stored message to list: at least one. It follows a copy of a copy to the original.
// A message that names no other topic is its own original.
func Of(list []Pair, topic string, p message.Properties) []Pair {
	if !Derived(topic) {
		return append(list, Pair{Topic: topic})
	}
	return signsOf(p).follow(list, Pair{Topic: topic})
}

// Topic is [Of] for a caller that needs one topic. If there are several readings, it returns the stored topic.
func Topic(topic string, p message.Properties) string {
	if list := Of(nil, topic, p); len(list) == 1 {
		return list[0].Topic
	}
	return topic
}

// IsFor reports whether a record of a retry topic may be a retry of a group.
func IsFor(group, topic string, p message.Properties) bool {
	s := signsOf(p)
	if original, ok := names.CutPopRetry(topic, group); ok {
		return s.mayBePopped(Pair{group, original})
	}
	return strings.TrimPrefix(topic, names.RetryPrefix) == group && !s.namesPair(topic)
}

// maxName is the length of the longest retry topic, in bytes.
const maxName = 512

// Splits yields the pairs whose retries of POP would lie in a topic.
func Splits(topic string) iter.Seq[Pair] {
	return func(yield func(Pair) bool) {
		name, ok := strings.CutPrefix(topic, names.RetryPrefix)
		separator := byte('_')
		if strings.IndexByte(name, '+') >= 0 { // no group or topic contains it
			separator = '+'
		}
		for i := 1; ok && i < len(name)-1 && len(name) <= maxName; i++ {
			if name[i] == separator && !yield(Pair{name[:i], name[i+1:]}) {
				return
			}
		}
	}
}

// signs holds what the properties say about the origin. Each step towards the original uses up the sign that it follows.
type signs struct {
	destination, first, owner string
	popped                    bool
	splits                    int // how often a name has been split
}

// maxSplits limits the work for a name that is made of retry topics.
const maxSplits = 2

func signsOf(p message.Properties) (s signs) {
	for name, value := range p.All() {
		switch name {
		case message.PropertyRealTopic:
			s.destination = value
		case message.PropertyRetryTopic:
			s.first = value
		case reserved.Owner:
			s.owner, _, _ = strings.Cut(value, " ")
		case reserved.FirstPop:
			s.popped = true
		}
	}
	return s
}

// namesPair reports whether the owner selects one split of a retry topic.
func (s signs) namesPair(topic string) bool {
	_, ok := names.CutPopRetry(topic, s.owner)
	return ok && s.owner != ""
}

// mayBePopped reports whether the record may be a pair's retry of POP.
func (s signs) mayBePopped(pair Pair) bool {
	if s.owner != "" {
		return s.owner == pair.Group
	}
	return s.popped || s.first == "" || s.first == pair.Topic
}

// follow appends the origins of a message that is known to come from at.Topic.
func (s signs) follow(list []Pair, at Pair) []Pair {
	rest := s
	if parks(at.Topic) && s.destination != "" {
		rest.destination = ""
		return rest.follow(list, Pair{at.Group, s.destination})
	}
	if !OfGroup(at.Topic) {
		return append(list, at)
	}
	before := len(list)
	rest.owner, rest.splits = "", s.splits+1
	for pair := range Splits(at.Topic) {
		next := (Pair{cmp.Or(at.Group, pair.Group), pair.Topic})
		switch {
		case !s.mayBePopped(pair):
		case s.splits < maxSplits:
			list = rest.follow(list, next)
		default:
			list = append(list, next)
		}
	}
	onlyPopped := s.popped && s.first == ""
	surelyOfPop := s.owner != "" || onlyPopped
	if len(list) > before && surelyOfPop {
		return list
	}
	_, group, _ := strings.Cut(at.Topic[1:], "%")
	at.Group = cmp.Or(at.Group, group)
	if s.first == "" {
		return append(list, at)
	}
	rest.first = ""
	return rest.follow(list, Pair{at.Group, s.first})
}
