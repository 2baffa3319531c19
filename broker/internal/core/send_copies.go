package core

import (
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// address says whose copy a client sends to a retry topic or to the dead letters. It is found once, so that the rights are
// checked for exactly what is stored.
type address struct {
	origin.Pair        // Topic is empty if the message names no original
	popped      bool   // it is a retry of POP
	queue       uint64 // the id of a popped message's first queue
	err         error  // the name has several readings
}

// addressOf reads the address of a send to a group's topic.
func (c *state) addressOf(topic string, p message.Properties) *address {
	_, group, _ := strings.Cut(topic[1:], "%")
	first, _ := p.Get(message.PropertyRetryTopic)
	text, _ := p.Get(reserved.Owner)
	owner, id, _ := strings.Cut(text, " ")
	if original, ok := names.CutPopRetry(topic, owner); ok && owner != "" {
		queue, _ := strconv.ParseUint(id, 10, 31) // it only informs the consumer
		return &address{Group: owner, Topic: original, popped: true, queue: queue}
	}
	if namespace, _, ok := strings.Cut(group, "%"); ok && !c.reads(group, first) && c.reads(group, namespace+"%"+first) {
		first = namespace + "%" + first // a consumer may name the topic as its listener saw it
	}
	pairs := c.pairsOf(topic)
	named := slices.IndexFunc(pairs, func(o origin.Pair) bool { return o.Topic == first })
	fromKnownGroup := func() bool { return first != "" && !c.groups.Lacks(group) }
	if named >= 0 && !c.reads(group, first) {
		pairs = pairs[named : named+1]
	} else if len(pairs) == 0 || fromKnownGroup() || owner == group {
		return &address{Group: group, Topic: first}
	}
	a := &address{Pair: pairs[0], popped: true}
	if len(pairs) > 1 {
		a.err = refusal.Invalid.Errorf("%s holds the retries of the groups %s and %s: name one in the property %s", topic, a.Group, pairs[1].Group, reserved.Owner)
	}
	return a
}

// pairsOf returns the groups and topics that keep their retries of POP in a topic. Those with offsets outrank the others.
func (c *state) pairsOf(topic string) []origin.Pair {
	var active, idle []origin.Pair
	for o := range origin.Splits(topic) {
		switch {
		case c.groups.Lacks(o.Group) || c.topics.Lacks(o.Topic):
		case len(c.parts().GroupOffsets(o.Topic, o.Group)) > 0:
			active = append(active, o)
		case c.groups.Lacks(topic[len(names.RetryPrefix):]):
			idle = append(idle, o)
		}
	}
	if len(active) > 0 {
		return active
	}
	return idle
}

// reads reports whether a group is known to consume a topic.
func (c *state) reads(group, topic string) bool {
	s, _, _ := c.clients.Subscription(group, topic)
	return s != nil || c.traffic.Find(rates.Key{Topic: topic, Group: group}) != nil || len(c.parts().GroupOffsets(topic, group)) > 0
}

// ruleAt returns who may send to an address. A reader of a topic may also send its messages back.
func (c *state) ruleAt(topic string, a *address) rule {
	r, right := senderTo(topic), acl.Pub|acl.Sub
	if a.popped {
		r, right = anyAccount(), acl.Pub
	}
	return r.in(a.Group).and(func(n *acl.Needs) {
		if a.Topic != "" {
			c.needOriginal(n, a.Topic, "", right)
		}
	})
}

// writerOf returns who may send to a topic, or recall from it, without saying more about the message.
func (c *state) writerOf(topic string) rule {
	if origin.OfGroup(topic) {
		return c.ruleAt(topic, c.addressOf(topic, ""))
	}
	return senderTo(topic)
}

// placeCopy gives a send to a group's topic the properties of its address.
func (c *Sends) placeCopy(s *SendRequest) (err error) {
	a := s.address
	switch _, recalls := s.Properties.Get(timerindex.PropertyRecall); {
	case a.err != nil:
		return a.err
	case recalls:
		return refusal.IllegalOperation.Errorf("property %s cannot recall from %s: use the recall handle", timerindex.PropertyRecall, s.Topic)
	case a.popped && c.groups.Lacks(a.Group):
		return noGroup(a.Group)
	case a.popped:
		s.again, s.SysFlag, s.QueueID = true, s.SysFlag.WithTransaction(0), 0 // the group reads only that queue
		s.Properties, err = s.Properties.Set(reserved.Owner, a.Group+" "+strconv.FormatUint(a.queue, 10))
		return err
	case a.Topic != "":
		if s.Properties, err = s.Properties.Set(message.PropertyRetryTopic, a.Topic); err != nil {
			return refusal.IllegalMessage.Errorf("property %s: %v", message.PropertyRetryTopic, err)
		}
	}
	if strings.HasPrefix(s.Topic, names.RetryPrefix) {
		return c.resend(s)
	}
	return nil
}

// withOwner names the group in a pull consumer's retry if a group of POP could take it for its own.
func withOwner(topic string, p message.Properties) (message.Properties, error) {
	for o := range origin.Splits(topic) {
		if origin.IsFor(o.Group, topic, p) {
			return p.Set(reserved.Owner, topic[len(names.RetryPrefix):])
		}
	}
	return p, nil
}
