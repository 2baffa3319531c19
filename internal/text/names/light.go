package names

import (
	"strings"

	"github.com/rocketstore/rocketstore/message"
)

// IsLight reports whether the topic is a light queue, whose units point to the records of other topics.
func IsLight(topic string) bool { return strings.HasPrefix(topic, LightQueuePrefix) }

// ValidLight reports whether a light queue may have the name.
func ValidLight(name string) bool { return IsLight(name) && message.CheckLightQueue(name) == nil }

// Readable reports whether a name may be that of a topic or of a light queue.
func Readable(name string) bool { return message.ValidTopic(name) || ValidLight(name) }

// ParentOfLite returns TOPIC for the light queue of a lite topic, %LMQ%$TOPIC$NAME. It returns any other name unchanged, and false.
func ParentOfLite(queue string) (topic string, ok bool) {
	if rest, lite := strings.CutPrefix(queue, LightQueuePrefix+"$"); lite {
		if topic, _, ok = strings.Cut(rest, "$"); ok {
			return topic, true
		}
	}
	return queue, false
}

// SkipsLight reports whether RocketMQ 5 keeps the records of a topic out of their light queues. They wait, or are copies for one group.
func SkipsLight(topic string) bool {
	return topic == ScheduleTopic || strings.HasPrefix(topic, SystemPrefix) || strings.HasPrefix(topic, RetryPrefix) ||
		strings.HasPrefix(topic, DeadLetterPrefix)
}

// EntersLight reports whether a new record of a topic enters its light queues. Unlike in RocketMQ, a half message does not.
func EntersLight(topic string) bool { return !SkipsLight(topic) && !BrokerOnly(topic) }
