package core

import (
	"context"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// MayWait reports whether the pull should be parked if there is nothing new.
func (p *Pull) MayWait() bool { return p.wait > 0 }

// Park lets later messages wake the pull. The front reads once more, because a message may have come just before.
// Then it calls Wait or Unpark.
func (p *Pull) Park() error {
	p.group, p.wish.Topic, p.accessKey = strings.Clone(p.group), strings.Clone(p.wish.Topic), strings.Clone(p.accessKey) // do not retain the request
	if p.waiter = p.reads.waiting.Enter(p.owner, p.wish); p.waiter == nil {
		p.reads.traffic.Busy.Add(1)
		return refusal.Busy.Errorf("[OVERLOAD]more than %d pulls are waiting", p.reads.settings().MaxHeld)
	}
	return nil
}

// Unpark reverses Park.
func (p *Pull) Unpark() {
	p.waiter.Leave()
	p.waiter = nil
}

// Wait blocks until a parked pull should be read for the last time, and unparks it. It returns false if ctx or the session ends.
func (p *Pull) Wait(ctx context.Context) bool {
	defer p.Unpark()
	timeout := time.NewTimer(p.wait)
	defer timeout.Stop()
	for {
		var again <-chan time.Time
		if p.due {
			granted, delay, err := p.reads.owner.Throttle.Take(p.group, p.count)
			p.granted = granted
			if granted > 0 || err != nil {
				return true
			}
			again = time.After(delay)
		}
		select {
		case <-p.waiter.Woken():
			p.due = p.due || p.selector == nil || !p.passUnselected(ctx)
		case <-p.changed:
			if _, to, err := p.check(ctx); err != nil || to != p.asked {
				return true
			}
		case <-again:
		case <-timeout.C:
			return true
		case <-p.session.Done():
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// check applies the present rights and settings. It returns where the consumer must read, which a reset or a restore may have changed.
func (p *Pull) check(ctx context.Context) (_ *acl.Account, to int64, _ error) {
	c := p.reads
	p.changed = c.owner.Throttle.Changed()
	account, err := c.recheck(p.session, p.accessKey, p.wish.Topic, p.group)
	if err != nil || c.follows() { // a follower holds a pull only for a moment
		return account, p.asked, err
	}
	if _, err := c.checkReadable(p.group, p.Queue()); err != nil {
		return nil, 0, err
	}
	to, err = c.owner.Redirect(ctx, p.queueKey(), p.asked, p.client)
	return account, to, err
}

// Read returns what the queue has now, as far as the group may have it. It copies the records into buffer if they fit.
func (p *Pull) Read(ctx context.Context, buffer []byte) (Pulled, error) {
	owner := p.reads.owner
	defer func() {
		owner.Throttle.Return(p.group, p.granted)
		p.granted = 0
	}()
	account, to, err := p.check(ctx)
	if err == nil {
		err = p.renewFilter()
	}
	if err == nil && p.granted == 0 {
		p.granted, _, err = owner.Throttle.Take(p.group, p.count)
	}
	switch {
	case err != nil:
		return Pulled{}, err
	case to != p.asked:
		return p.withoutRecords(ctx, Moved, "OFFSET_RESET", to)
	case p.granted == 0:
		pulled, err := p.withoutRecords(ctx, NothingNew, "the group is at its rate", p.wish.From)
		p.due = pulled.Next != pulled.Max
		return pulled, err
	}
	pulled, err := p.read(ctx, account, buffer)
	p.due = false
	if err == nil && pulled.Status != Found {
		owner.Served(p.queueKey(), p.asked, pulled.Next, p.client)
	}
	return pulled, err
}

func (p *Pull) withoutRecords(ctx context.Context, s PullStatus, reason string, next int64) (Pulled, error) {
	first, end, err := p.reads.bounds(ctx, p.wish.Topic, p.wish.QueueID)
	return Pulled{Status: s, Reason: reason, Next: next, Min: first, Max: end}, err
}

func (p *Pull) queueKey() pops.GroupQueueKey { return queueKeyOf(p.group, p.Queue()) }

func (p *Pull) client() groups.Client { return p.reads.clientOf(p.session, p.group) }

func queueKeyOf(group string, q names.Queue) pops.GroupQueueKey {
	return pops.Key{Topic: q.Topic, Name: group}.Queue(pops.FromTopic, q.ID)
}
