package clients

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Notices tracks the consumer groups whose clients must hear of a change. [Notices.Run] tells them.
type Notices struct {
	registry *Registry
	log      *slog.Logger
	senders  sync.WaitGroup // of the late notices
	changed  chan struct{}  // holds one token when a group has changed
	late     sync.Map       // the lateNotices that wait for room in a connection's buffer

	mu     sync.Mutex
	groups map[string]*groupNotice
}

// groupNotice is the notification state of one group.
type groupNotice struct {
	changed bool      // since the last notice
	next    time.Time // the earliest time for the next notice
}

type lateNotice struct {
	session Session
	group   string
}

// NewNotices returns the notices for the clients of a registry.
func NewNotices(r *Registry, log *slog.Logger) *Notices {
	return &Notices{registry: r, log: log, changed: make(chan struct{}, 1), groups: map[string]*groupNotice{}}
}

// Add records that a group has changed.
func (n *Notices) Add(group string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.groups[group] == nil {
		n.groups[group] = &groupNotice{}
	}
	n.groups[group].changed = true
	wait.Signal(n.changed)
}

// due returns the groups to notify now.
func (n *Notices) due(now time.Time) (groups []string) {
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
func (n *Notices) pause(group string, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.groups[group].next = until
}

// untilNext returns the time until the first pause ends. Without groups, it is endless.
func (n *Notices) untilNext(now time.Time) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	left := time.Duration(math.MaxInt64)
	for _, g := range n.groups {
		left = min(left, g.next.Sub(now))
	}
	return left
}

const (
	// noticePause is a group's pause per notified client. Every client fetches the member list after a notice, so the
	// work is quadratic. Changes during the pause share one notice.
	noticePause = 2 * time.Millisecond
	// NoticeTimeout limits how long one notice may wait for a client that does not read.
	NoticeTimeout = 3 * time.Second
)

// Run sends the notices until ctx ends.
func (n *Notices) Run(ctx context.Context) {
	defer n.senders.Wait()
	for wait.Until(ctx, n.changed, n.untilNext(time.Now())) {
		for _, group := range n.due(time.Now()) {
			sessions := n.registry.sessions(group)
			for _, c := range sessions {
				n.send(ctx, c, group)
			}
			n.pause(group, time.Now().Add(time.Duration(len(sessions))*noticePause))
		}
	}
}

// send sends a notice without waiting. If the session's buffer is full, one goroutine waits for room.
func (n *Notices) send(ctx context.Context, s Session, group string) {
	now, cancel := context.WithCancel(ctx)
	cancel()
	if err := s.GroupChanged(now, group); !errors.Is(err, context.Canceled) {
		return
	}
	late := lateNotice{s, group}
	if _, waits := n.late.LoadOrStore(late, nil); waits {
		return
	}
	n.senders.Go(func() {
		defer n.late.Delete(late)
		soon, cancel := context.WithTimeout(ctx, NoticeTimeout)
		defer cancel()
		if err := s.GroupChanged(soon, group); err != nil {
			n.log.Debug("notice not sent", "group", group, "peer", s.RemoteAddr(), "err", err)
		}
	})
}
