package core

import (
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// holdsForwarded reports whether a topic holds messages that were sent to other topics: retries, dead letters, delayed
// messages and half messages.
func holdsForwarded(topic string) bool {
	return holdsParked(topic) || strings.HasPrefix(topic, systopic.RetryPrefix) || strings.HasPrefix(topic, systopic.DeadLetterPrefix)
}

// holdsParked reports whether a topic's messages name their destination in REAL_TOPIC.
func holdsParked(topic string) bool {
	return systopic.ReadByStore(topic) || topic == systopic.GiveUp || topic == systopic.Timer
}

// sentTo returns the topic to which a stored message was sent. Messages in the topics of holdsForwarded name it in a property.
func sentTo(topic string, p message.Properties) string {
	if holdsParked(topic) {
		if sent, ok := p.Get(message.PropertyRealTopic); ok {
			topic = sent // for a delayed retry, this is the retry topic
		}
	}
	if strings.HasPrefix(topic, systopic.RetryPrefix) || strings.HasPrefix(topic, systopic.DeadLetterPrefix) {
		if sent, ok := p.Get(message.PropertyRetryTopic); ok {
			topic = sent
		}
	}
	return topic
}

// toRead returns the right to read the message at a physical offset. If there is no message, there is nothing to read.
func (c *state) toRead(offset int64) func(*acl.Needs) {
	return func(n *acl.Needs) {
		if m, err := c.store.MessageAt(offset); err == nil {
			n.Topic(sentTo(m.Topic, m.Properties), acl.Sub)
		}
	}
}

// mayRead reports whether an account may read a stored message. A nil account may read everything.
func mayRead(a *acl.Account, topic string, p message.Properties) bool {
	return a == nil || readerOf(sentTo(topic, p)).check(a) == nil
}

// readable cuts a result before the first forbidden message. If the result starts with forbidden messages, readable
// returns no records, and Next skips those messages.
func readable(a *acl.Account, topic string, res rocketstore.GetResult) rocketstore.GetResult {
	may := func(i int) bool { return mayRead(a, topic, message.Properties(res.Records[i].Properties)) }
	all, n := len(res.Records), 0
	for n < all && may(n) {
		n++
	}
	left := n
	for left == 0 && n < all && !may(n) {
		n++
	}
	if n < all {
		res.Next = res.Offsets[n-1] + 1
	}
	res.Records = res.Records[:left]
	return res
}
