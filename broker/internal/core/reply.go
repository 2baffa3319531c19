package core

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
)

// replySuffix follows a cluster's name in its topic of replies.
const replySuffix = "_REPLY_TOPIC"

// holdsReplies reports whether all accounts of a cluster send their replies to a topic. The store may have had another cluster's name.
// That name is then still a topic, with the permission to inherit, which the topics of users lack.
func (c *state) holdsReplies(topic string) bool {
	cluster, ok := strings.CutSuffix(topic, replySuffix)
	if !ok {
		return false
	}
	cluster = cluster[strings.LastIndexByte(cluster, '%')+1:] // without a namespace
	t, exists := c.topics.Get(cluster)
	return cluster == c.settings().Cluster || (exists && t.Perm&config.PermInherit != 0)
}

// checkStoredReplies refuses to read a topic of replies for any account but an administrator. Every requester has SUB on that topic.
func (c *state) checkStoredReplies(a *acl.Account, n *acl.Needs) error {
	for topic := range n.TopicsToRead {
		if !a.Admin && c.holdsReplies(topic) {
			return fmt.Errorf("not permitted: topic %q holds the replies of all accounts, so only an administrator may read it", topic)
		}
	}
	return nil
}

// Push hands a reply to the client that waits for it, and returns when the client has accepted it. The time is in Unix milliseconds.
type Push func(ctx context.Context, to clients.Session, properties message.Properties, at int64) error

// Reply pushes a consumer's reply to the waiting client, and with StoreReplies stores it if the client accepts it.
func (c *Sends) Reply(ctx context.Context, who *Caller, s *SendRequest, push Push) (Sent, error) {
	if err := c.admit(ctx, who, c.ruleFor(s)); err != nil {
		return Sent{}, err
	}
	s.owner = who.Owner()
	_, err := c.topicForSend(s)
	if err == nil {
		err = c.pushReply(ctx, who, s, push)
	}
	if err != nil {
		c.traffic.SendsRefused.Add(1)
		return Sent{}, err
	}
	if !c.settings().StoreReplies {
		return Sent{IDs: "0", QueueID: max(s.QueueID, 0)}, nil // as RocketMQ answers
	}
	return c.send(who, s)
}

// addRequest records whose message asks for a reply, if it does.
func (c *Sends) addRequest(s *SendRequest) {
	if c.acl == nil {
		return
	}
	if id, asks := s.Properties.Get(property.ReplyToClient); asks {
		correlation, _ := s.Properties.Get(property.CorrelationID)
		c.clients.AddRequest(s.owner.Account, id, correlation)
	}
}

// requesterOf returns the client that a reply is meant for. It must have the right to read the reply.
func (c *Sends) requesterOf(who *Caller, id string, s *SendRequest) (clients.Session, error) {
	correlation, _ := s.Properties.Get(property.CorrelationID)
	candidates := c.clients.Requesters(id, correlation, who.Account())
	if len(candidates) == 0 {
		return nil, refusal.Invalid.Errorf("push reply message fail, channel of <%s> not found.", id)
	}
	toRead := readerOf(s.Topic).and(func(n *acl.Needs) { c.needOriginal(n, s.Topic, s.Properties, acl.Sub) })
	toRead.pushesReply = true
	candidates = slices.DeleteFunc(candidates, func(m clients.Member) bool { return !c.mayGet(m, toRead) })
	if len(candidates) == 0 {
		return nil, c.deny(fmt.Errorf("not permitted: the account of client %.80q needs SUB on topic %q to get replies", id, s.Topic))
	}
	account := candidates[0].Owner.Account
	hasRival := slices.ContainsFunc(candidates, func(m clients.Member) bool { return m.Owner.Account != account })
	if hasRival && account != who.Account() {
		return nil, c.deny(fmt.Errorf("not permitted: several accounts use the client id %.80q, and this broker does not know whose "+
			"request the reply answers: give the requester another instance name", id))
	}
	return candidates[0].Session, nil
}

// pushReply sends a reply to its client and waits for the acknowledgment.
func (c *Sends) pushReply(ctx context.Context, who *Caller, s *SendRequest, push Push) error {
	id, ok := s.Properties.Get(property.ReplyToClient)
	if !ok {
		return refusal.Invalid.Errorf("%s is null, can not reply message", property.ReplyToClient)
	}
	client, err := c.requesterOf(who, id, s)
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	properties, err := s.Properties.Set(property.PushReplyTime, strconv.FormatInt(now, 10))
	if err != nil {
		return refusal.IllegalMessage.Errorf("%v", err)
	}
	if err := push(ctx, client, properties, now); err != nil {
		c.log.Warn("client did not accept the reply", "client", id, "err", err)
		return refusal.Invalid.Errorf("push reply message to %s fail.", id)
	}
	return nil
}
