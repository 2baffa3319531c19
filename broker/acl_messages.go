package broker

import (
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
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

// message adds the right to read the message at a physical offset. If there is no message, there is nothing to read.
func (n *needs) message(b *Broker, offset int64) {
	if m, err := b.store.MessageAt(offset); err == nil {
		n.topic(sentTo(m.Topic, m.Properties), rightSub)
	}
}

// reader returns the account whose rights limit what a request may read, nil if nothing limits it.
func (b *Broker) reader(c *remoting.Conn, req *remoting.Command) *account {
	if b.acl == nil {
		return nil
	}
	a, free := b.accountOf(c, req.Fields.Get(remoting.FieldAccessKey))
	if free {
		return nil
	}
	if a == nil {
		return &account{} // the account was removed after the request arrived
	}
	return a
}

// mayRead reports whether an account may read a stored message. A nil account may read everything.
func (a *account) mayRead(topic string, p message.Properties) bool {
	if a == nil {
		return true
	}
	var n needs
	n.topic(sentTo(topic, p), rightSub)
	return a.allows(&n) == nil
}

// readable cuts a result before the first forbidden message. If the result starts with forbidden messages, readable
// returns no records, and Next skips those messages.
func (a *account) readable(topic string, res rocketstore.GetResult) rocketstore.GetResult {
	may := func(i int) bool { return a.mayRead(topic, message.Properties(res.Records[i].Properties)) }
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

// mayReceiveCheck reports whether a producer may receive a transaction check. The check contains the message, so the
// access key of the producer's heartbeat needs the right to send to the topic.
func (b *Broker) mayReceiveCheck(c *remoting.Conn, accessKey, topic string) bool {
	if b.acl == nil {
		return true
	}
	a, free := b.accountOf(c, accessKey)
	if free || a == nil {
		return free
	}
	var n needs
	n.topic(topic, rightPub)
	return a.allows(&n) == nil
}
