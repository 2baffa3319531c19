package core

import (
	"context"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/locks"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/network"
)

// LockRequest names the queues that an ordered consumer wants or gives back.
type LockRequest struct {
	Group, Client string
	Queues        []network.Queue
}

func (l *LockRequest) needs(n *acl.Needs) {
	for _, q := range l.Queues {
		n.Topic(asReadBy(l.Group, q.Topic), acl.Sub)
	}
}

// Lock locks or renews queues, and returns those that the client now holds. It ignores unknown queues, so that clients cannot
// fill memory with names.
func (c *Members) Lock(ctx context.Context, who *Caller, l *LockRequest) ([]network.Queue, error) {
	if err := c.admit(ctx, who, memberOf(l.Group).and(l.needs)); err != nil {
		return nil, err
	}
	var known []network.Queue
	_, ok, err := c.groups.Find(who.Owner(), l.Group, !c.settings().NoAutoGroups)
	if err != nil {
		return nil, err
	}
	for _, q := range l.Queues {
		if t, there := c.topics.Get(q.Topic); ok && there && q.QueueID >= 0 && q.QueueID < max(t.ReadQueues, t.WriteQueues) {
			known = append(known, q)
		}
	}
	var got []network.Queue
	if len(known) > 0 {
		got = c.locks.Acquire(strings.Clone(l.Group), locks.Holder{Client: strings.Clone(l.Client), Account: who.Account()}, known, time.Now())
		if err := c.confirmLocks(l.Group); err != nil {
			return nil, refusal.Invalid.Errorf("no lock is granted or renewed: %v", err)
		}
	}
	return got, nil
}

// confirmLocks saves the locks, and returns an error if they must not be granted. A member also asks a majority whether it
// still leads, because a renewal saves nothing.
func (c *Members) confirmLocks(group string) error {
	err := c.locks.Save(c.store)
	switch {
	case c.term != nil && err == nil:
		return c.term.Verify()
	case c.term != nil:
		return err
	case err != nil: // a full disk must not keep the group from consuming
		c.log.Error("queue locks not written: another client may get them after a restart", "group", group, "err", err)
	}
	return nil
}

// Unlock releases the queues that the client holds.
func (c *Members) Unlock(ctx context.Context, who *Caller, l *LockRequest) error {
	if err := c.admit(ctx, who, memberOf(l.Group).and(l.needs)); err != nil {
		return err
	}
	c.locks.Release(l.Group, locks.Holder{Client: l.Client, Account: who.Account()}, l.Queues)
	if c.term != nil { // otherwise the next leader would restore the locks
		return c.locks.Save(c.store)
	}
	return nil
}
