package core

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Light holds the settings for light queues and lite topics.
type Light struct {
	Reads, Sends bool // enableLmq, enableMultiDispatch
	Limited      bool // enableLmqQuota
	MaxQueues    int  // maxLmqConsumeQueueNum
}

// LightIsOff says why a broker refuses a message for a light queue.
const LightIsOff = "this broker fills no light queues or lite topics: set enableLmq=true and enableMultiDispatch=true"

// placeLight checks the light queues that a message of a send names, and returns its properties with that of its lite topic.
func (c *Sends) placeLight(s *SendRequest, p message.Properties) (message.Properties, error) {
	list, _ := p.Get(message.PropertyMultiDispatch)
	lite, _ := p.Get(message.PropertyLiteTopic)
	on := c.settings().Light.Sends
	onlyAHeader := !on && !strings.Contains(list, names.LightQueuePrefix) // the store claims nothing else
	namesQueues := list != "" && !onlyAHeader
	switch {
	case lite == "" && !namesQueues:
		return p, nil
	case s.address != nil: // a copy enters none, and a later resend must not trust these names
		return p.Delete(message.PropertyMultiDispatch).Delete(message.PropertyLiteTopic), nil
	case !on:
		return p, refusal.IllegalMessage.Errorf("%s, or leave out the properties %s and %s", LightIsOff, message.PropertyMultiDispatch, message.PropertyLiteTopic)
	case !names.EntersLight(s.Topic):
		return p, refusal.IllegalMessage.Errorf("messages of the system topic %s cannot enter light queues: use another topic", s.Topic)
	case lite != "":
		_, forwarded := names.ParentOfLite(list)
		oneLiteQueue := forwarded && !strings.Contains(list, ",")
		if list != "" && !oneLiteQueue {
			return p, refusal.IllegalMessage.Errorf("set only one of the properties %s and %s", message.PropertyMultiDispatch, message.PropertyLiteTopic)
		}
		m := message.Message{Topic: s.Topic, Properties: p}
		if err := m.SetLiteTopic(lite); err != nil {
			return p, refusal.IllegalMessage.Errorf("%v", err)
		}
		p, list = m.Properties, m.Property(message.PropertyMultiDispatch)
	}
	for name := range strings.SplitSeq(list, ",") {
		if err := c.checkLightQueue(s, name); err != nil {
			return p, err
		}
	}
	return p, c.claimLight(s, list, p)
}

// checkLightQueue refuses a name that is not a light queue to which the sender may add.
func (c *Sends) checkLightQueue(s *SendRequest, name string) error {
	if err := message.CheckLightQueue(name); err != nil {
		return refusal.IllegalMessage.Errorf("property %s: %v", message.PropertyMultiDispatch, err)
	}
	if err := c.authorize(s.sender, senderTo(name)); err != nil {
		return c.deny(err)
	}
	if parent, lite := names.ParentOfLite(name); lite && parent != s.Topic {
		return refusal.IllegalMessage.Errorf("%s is a lite topic of %s: send the message to that topic", name, parent)
	}
	return nil
}

// deleteLite deletes the lite topics of a topic.
func (c *Topics) deleteLite(ctx context.Context, topic string) error {
	for q, err := range c.store.Queues(ctx) { // the deletion of the topic reports a failure
		if parent, lite := names.ParentOfLite(q.Topic); err == nil && lite && parent == topic && names.Readable(q.Topic) {
			if err := c.store.DeleteTopic(ctx, q.Topic); err != nil {
				return err
			}
		}
	}
	return nil
}
