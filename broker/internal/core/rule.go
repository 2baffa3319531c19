package core

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// rule says who may call an operation. The zero rule admits nobody.
type rule struct {
	stated, admin, onFollowers bool
	right                      acl.Right      // on topic; 0: none is needed
	actions                    access.Actions // see as
	asConsumerGroup, traces    bool
	pushesReply                bool // the account gets its own reply, and reads no stored one
	topic, group               string
	more                       func(*acl.Needs) // adds rights that take work to find
}

func anyAccount() rule           { return rule{stated: true} }
func administrator() rule        { return rule{stated: true, admin: true} }
func senderTo(topic string) rule { return rule{stated: true, topic: topic, right: acl.Pub} }
func readerOf(topic string) rule { return rule{stated: true, topic: topic, right: acl.Sub} }
func memberOf(group string) rule { return anyAccount().in(group) }

// tracerTo admits any account to the topic of traces, unless its policies withhold Pub.
func tracerTo(topic string) rule { return rule{stated: true, topic: topic, traces: true} }

// managerOf admits administrators, and the accounts whose policies allow an action on all the named things.
func (c *state) managerOf(kind access.Kind, action access.Actions, list ...string) rule {
	return rule{stated: true, admin: len(list) == 0}.and(func(n *acl.Needs) {
		for _, name := range list {
			c.needToManage(n, kind, name, action)
		}
	})
}

// managerOfProgress is managerOf for a change of what a group gets from a topic. Only administrators may name all topics, by "".
func (c *state) managerOfProgress(topic, group string) rule {
	return rule{stated: true, admin: topic == ""}.and(func(n *acl.Needs) {
		c.needToManage(n, access.Group, group, access.Update)
		c.needToManage(n, access.Topic, topic, access.Update)
	})
}

func (c *state) managerOfCluster(action access.Actions) rule {
	return c.managerOf(access.Cluster, action, c.settings().Cluster)
}

// Subject is what a request for status asks about. Empty names are ignored.
type Subject struct {
	Topics, Groups []string
	Cluster        bool
	ForConsumers   bool // Sub is as good as Get
}

// observerOf admits any account, unless its policies withhold Get.
func (c *state) observerOf(s Subject) rule {
	return anyAccount().and(func(n *acl.Needs) {
		action := access.Get
		if s.ForConsumers {
			action |= access.Sub
		}
		for _, topic := range s.Topics {
			n.Ask(access.Topic, topic, action)
			for _, o := range c.pairsOf(topic) {
				n.Spare(access.Topic, o.Topic, action)
				n.Spare(access.Group, o.Group, action)
			}
		}
		for _, group := range s.Groups {
			n.Ask(access.Group, group, action)
		}
		if s.Cluster {
			n.Ask(access.Cluster, c.settings().Cluster, action)
		}
	})
}

// as sets the actions that stand for the rule's Pub and Sub in policies. One of them is enough.
func (r rule) as(actions access.Actions) rule {
	r.actions = actions
	return r
}

// in adds the right to consume as a group.
func (r rule) in(group string) rule {
	r.group, r.asConsumerGroup = group, true
	return r
}

// and adds rights that are looked up only for a caller with an account.
func (r rule) and(more func(*acl.Needs)) rule {
	r.more = more
	return r
}

// readOnly marks an operation that leaves the store alone. Followers serve only those.
func (r rule) readOnly() rule {
	r.onFollowers = true
	return r
}

// authorize returns an error if an account lacks a right. A nil account has all rights.
func (c *state) authorize(a *acl.Account, r rule) error {
	if !r.stated {
		return errNoRule
	}
	if a == nil {
		return nil
	}
	n := acl.Needs{Admin: r.admin, Traces: c.settings().TraceTopicName}
	if r.right != 0 {
		topic := r.topic
		if r.asConsumerGroup {
			topic = asReadBy(r.group, topic)
		}
		n.Topic(topic, r.right)
	}
	if r.asConsumerGroup {
		n.Group(r.group)
	}
	if r.traces {
		n.Ask(access.Topic, r.topic, access.Pub)
	}
	if r.more != nil {
		r.more(&n)
	}
	if err := a.For(r.actions).Allows(&n); err != nil || r.pushesReply {
		return err
	}
	return c.checkStoredReplies(a, &n)
}

// asReadBy returns the topic whose right a group needs to read a topic. Its own retries of POP have the rights of their original.
func asReadBy(group, topic string) string {
	topic, _ = names.CutPopRetry(topic, group)
	return topic
}

var (
	errNoRule   = errors.New("not permitted: the broker has no rule for who may send this request")
	errStranger = errors.New("not permitted: the caller is not identified")
)

// admit begins every operation. It checks the caller's rights, the hook, the broker's role and the request's form, in that order.
func (c *state) admit(ctx context.Context, who *Caller, r rule) (err error) {
	if who.session == nil {
		return c.deny(errStranger)
	}
	if err := c.authorize(who.account, r); err != nil {
		return c.deny(err)
	}
	who.account = who.account.For(r.actions) // for the checks of single messages
	if c.hook != nil {
		if who.after, err = c.hook(ctx, who.session.RemoteAddr(), who.Request.Describe()); err != nil {
			return refusal.Vetoed.Errorf("%v", err)
		}
	}
	if c.follows() {
		if !r.onFollowers {
			return refusal.Follower.Errorf(slaveRemark)
		}
		if err := c.refreshTables(); err != nil {
			return err
		}
	}
	who.admitted = true
	return who.Request.Err()
}

// mayGet reports whether a connected client passes a rule now, so that the broker may push something to it.
func (c *state) mayGet(m clients.Member, r rule) bool {
	a, _ := c.accountOf(m.Session, m.AccessKey)
	return c.authorize(a, r) == nil
}

func (c *state) deny(why error) error {
	c.traffic.Denied.Add(1)
	return refusal.Denied.Errorf("%v", why)
}

// accountOf returns the account that limits a client now, or nil if nothing does. An unknown key gets one without rights.
func (c *state) accountOf(s clients.Session, accessKey string) (a *acl.Account, known bool) {
	if c.acl == nil {
		return nil, true
	}
	peer, _ := netip.ParseAddrPort(s.RemoteAddr()) // only the pattern * matches an invalid address
	switch a, free := c.currentRules().Find(accessKey, peer.Addr().Unmap()); {
	case free:
		return nil, true
	case a == nil:
		return &acl.Account{}, false
	default:
		return a, true
	}
}

func (c *state) currentRules() *acl.Rules {
	r, _ := c.acl.Rules(time.Now()) // WatchRules reports a failure
	return r
}
