package core

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// topicForSend finds or creates the topic, and refuses topics that clients must not send to.
func (c *Sends) topicForSend(s *SendRequest) (meta.Topic, error) {
	t, known := c.topics.Get(s.Topic)
	switch {
	case c.settings().Permission&config.PermWrite == 0 && known && t.Order:
		return t, refusal.Forbidden.Errorf("the broker[%s] sending message is forbidden", c.settings().AdvertisedIP)
	case strings.TrimSpace(s.Topic) == "":
		return t, refusal.BadName.Errorf("The specified topic is blank.")
	case !message.ValidTopic(s.Topic):
		return t, refusal.BadName.Errorf("The specified topic contains illegal characters, allowing only ^[%%|a-zA-Z0-9_-]+$")
	case len(s.Topic) > meta.MaxTopicLength:
		return t, refusal.BadName.Errorf("The specified topic is longer than topic max length.")
	case !reserved.Client.May(reserved.Topic, s.Topic):
		return t, refusal.Forbidden.Errorf("Sending message to topic[%s] is forbidden.", s.Topic)
	case t.Unsaved:
		_, err := outcome(c.topics.Confirm(s.Topic), false)
		return t, err
	case known:
		return t, nil
	case s.Type != "":
		return t, refusal.NoTopic.Errorf("topic %s does not exist: create it with the attribute +message.type=%s", s.Topic, s.Type)
	}
	var made bool
	var err error
	if strings.HasPrefix(s.Topic, names.RetryPrefix) {
		t, made, err = c.topics.Ensure(s.owner, s.Topic, 1)
	} else if s.DefaultQueues <= 0 {
		return t, refusal.Invalid.Errorf("topic[%s] not exist, and would have %d queues", s.Topic, s.DefaultQueues)
	} else if !c.settings().NoAutoTopics || s.DefaultTopic != names.AutoCreateTopic {
		if err := c.claimFolder(s.Topic); err != nil {
			return t, err
		}
		t, made, err = c.topics.Inherit(s.owner, s.Topic, s.DefaultTopic, s.DefaultQueues)
		if made && t.WriteQueues < s.DefaultQueues {
			c.log.Warn("a new topic gets only as many queues as its template; raise defaultTopicQueueNums, or use mqadmin updateTopic",
				"topic", s.Topic, "asked", s.DefaultQueues, "template", s.DefaultTopic)
		}
	}
	c.announce(made, s.Topic, t.WriteQueues)
	switch {
	case err != nil:
		_, err = outcome(err, false)
		return t, err
	case t == meta.Topic{}:
		return t, refusal.NoTopic.Errorf("topic[%s] not exist, apply first please!", s.Topic)
	}
	return t, nil
}

// resend handles a message that a consumer sends to its own retry topic. After too many retries, the message becomes
// a dead letter.
func (c *Sends) resend(s *SendRequest) (err error) {
	name := strings.TrimPrefix(s.Topic, names.RetryPrefix)
	g, known := c.groups.Get(name)
	if !known {
		return refusal.NoGroup.Errorf("subscription group not exist, %s", name)
	}
	s.again = true
	// A committed message still carries its transaction flags.
	s.SysFlag = s.SysFlag.WithTransaction(0)
	// The count already includes this attempt. An ordered group retries locally, and sends a message back only after the
	// last attempt.
	if s.ReconsumeTimes <= meta.RetryLimit(g.RetryMax, s.MaxRetries) && !c.locks.InUse(name, time.Now()) {
		s.Properties, err = withOwner(s.Topic, s.Properties)
		return err
	}
	s.Topic, s.QueueID = names.DeadLetterPrefix+name, 0
	s.Properties = trimToFit(s.Properties.Delete(message.PropertyDelay))
	_, err = c.ensureTopic(s.owner, s.Topic, 1)
	return err
}

// checkProperties refuses messages that the store would accept but the broker does not support.
func (c *Sends) checkProperties(s *SendRequest) error {
	delay, _ := s.Properties.Get(message.PropertyDelay)
	level, err := strconv.ParseInt(cmp.Or(delay, "0"), 10, 32)
	if err != nil { // it would be delivered without a delay
		return refusal.Invalid.Errorf("property %s: %.80q is not a delay level", message.PropertyDelay, delay)
	}
	if level <= 0 && s.Properties.Mentions(timerPrefix) {
		if err := c.checkTimer(s); err != nil {
			return err
		}
	}
	marked, _ := s.Properties.Get(message.PropertyTransactionPrepared)
	prepared := s.SysFlag.Transaction() == message.FlagPrepared || marked == "true"
	switch forbidden := reserved.Client.Forbidden(s.SysFlag); {
	case prepared && c.settings().RejectTransactions && !strings.HasPrefix(s.Topic, names.RetryPrefix):
		return refusal.Forbidden.Errorf("the broker[%s] sending transaction message is forbidden", c.settings().AdvertisedIP)
	case forbidden.Transaction() != 0:
		return refusal.IllegalMessage.Errorf("a transaction is ended by END_TRANSACTION")
	case forbidden != 0:
		return refusal.IllegalMessage.Errorf("a client cannot set the system flag %#x: send plain messages or a plain batch", forbidden)
	}
	return nil
}

// checkKey refuses a message without a key for a compacted topic, with RocketMQ's remark.
func (c *Sends) checkKey(m *message.Message) error {
	if c.isCompacted(m.Topic) && strings.TrimFunc(m.Property(message.PropertyKeys), compactlog.IsBlank) == "" {
		return refusal.IllegalMessage.Errorf("Required message key is missing")
	}
	return nil
}
