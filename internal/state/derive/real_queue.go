package derive

import (
	"strconv"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// RealQueue returns the destination of a half message or a delayed message.
func RealQueue(p message.Properties) (topic string, id int32, ok bool) {
	topic, _ = p.Get(message.PropertyRealTopic)
	text, _ := p.Get(message.PropertyRealQueueID)
	n, err := strconv.ParseInt(text, 10, 32)
	return topic, int32(n), err == nil && n >= 0 && message.ValidTopic(topic) && !names.Added(topic)
}

// ParseCount parses a number from a property or an op message. It returns -1 for invalid or negative input.
func ParseCount(s string) int64 {
	if s == "" { // the common case; a parse error would allocate
		return -1
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n < 0 {
		return -1
	}
	return n
}
