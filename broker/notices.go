package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// notices tracks the consumer groups whose clients need a change notice. One goroutine, [Broker.notifyLoop], sends
// the notices.
type notices struct {
	changed chan struct{} // holds one token when a group has changed

	mu     sync.Mutex
	groups map[string]*groupNotice
	late   map[lateNotice]struct{} // notices that wait for room in a connection's buffer
}

// groupNotice is the notification state of one group.
type groupNotice struct {
	changed bool      // since the last notice
	next    time.Time // the earliest time for the next notice
}

type lateNotice struct {
	conn  *remoting.Conn
	group string
}

func newNotices() *notices {
	return &notices{changed: make(chan struct{}, 1), groups: map[string]*groupNotice{}, late: map[lateNotice]struct{}{}}
}

// add notes that a group has changed.
func (n *notices) add(group string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.groups[group] == nil {
		n.groups[group] = &groupNotice{}
	}
	n.groups[group].changed = true
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

// due returns the groups to notify now.
func (n *notices) due(now time.Time) (groups []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for group, g := range n.groups {
		switch {
		case now.Before(g.next):
		case g.changed:
			g.changed = false
			groups = append(groups, group)
		default:
			delete(n.groups, group)
		}
	}
	return groups
}

// pause delays a group's next notice.
func (n *notices) pause(group string, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.groups[group].next = until
}

// wait returns the time until the next pause ends, or false if no group is paused.
func (n *notices) wait(now time.Time) (wait time.Duration, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.groups {
		if left := g.next.Sub(now); !ok || left < wait {
			wait, ok = left, true
		}
	}
	return wait, ok
}

// addLate records a waiting notice. It returns false if the same notice is already waiting.
func (n *notices) addLate(l lateNotice) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, there := n.late[l]
	n.late[l] = struct{}{}
	return !there
}

func (n *notices) removeLate(l lateNotice) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.late, l)
}

const (
	// noticePause is a group's pause per notified client. Every client fetches the member list after a notice, so the
	// work is quadratic. Changes during the pause share one notice.
	noticePause = 2 * time.Millisecond
	// noticeTimeout limits how long one notice may wait for a client that does not read.
	noticeTimeout = 3 * time.Second
)

// notify schedules a notice (40) that a group's members or topics have changed.
func (b *Broker) notify(group string, wanted bool) {
	if wanted && !b.follows() && !b.live().NoNotify {
		b.notices.add(group)
	}
}

// notifyLoop sends the scheduled notices until the broker stops.
func (b *Broker) notifyLoop() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-b.notices.changed:
		case <-timer.C:
		case <-b.ctx.Done():
			return
		}
		for _, group := range b.notices.due(time.Now()) {
			conns := b.clients.conns(group)
			for _, c := range conns {
				b.sendNotice(c, group)
			}
			b.notices.pause(group, time.Now().Add(time.Duration(len(conns))*noticePause))
		}
		if wait, ok := b.notices.wait(time.Now()); ok {
			timer.Reset(wait)
		}
	}
}

// sendNotice sends a notice without waiting. If the connection's buffer is full, one goroutine waits for room.
func (b *Broker) sendNotice(c *remoting.Conn, group string) {
	req := remoting.NewRequest(remoting.NotifyConsumerIDsChanged, remoting.String("consumerGroup", group))
	now, cancel := context.WithCancel(b.ctx)
	cancel() // a canceled context still sends if the buffer has room
	late := lateNotice{c, group}
	if err := c.Oneway(now, req); !errors.Is(err, context.Canceled) || !b.notices.addLate(late) {
		return
	}
	b.tasks.Go(func() {
		defer b.notices.removeLate(late)
		b.sendOneway(c, req)
	})
}

// sendOneway sends a oneway request, waiting up to noticeTimeout for a slow client.
func (b *Broker) sendOneway(c *remoting.Conn, req *remoting.Command) {
	ctx, cancel := context.WithTimeout(b.ctx, noticeTimeout)
	defer cancel()
	if err := c.Oneway(ctx, req); err != nil {
		b.opts.Logger.Debug("notice not sent", "code", req.Code, "peer", c.RemoteAddr(), "err", err)
	}
}
