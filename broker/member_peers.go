package broker

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/peers"
	"github.com/rocketstore/rocketstore/internal/consensus"
)

// memberParts is what the brokers of a member hand on to each other.
type memberParts struct {
	rules  *acl.File // nil without access control
	link   *peers.Link
	first  *Options // those with which the member opens its store
	newest atomic.Pointer[Broker]
}

// linkPeers prepares the exchange of rules and settings, before the member starts.
func (m *Member) linkPeers() error {
	rules, err := m.opts.openRules()
	if err != nil {
		return err
	}
	l := &memberParts{rules: rules, first: &m.opts}
	l.link = peers.New(peers.Options{
		Dir: m.opts.Dir, Rules: rules, Status: m.statusOnceStarted, Settings: l.liveSettings, Follow: m.followSettings, Logger: m.opts.Logger,
		Ask: func(ctx context.Context, addr string, request []byte) ([]byte, error) {
			return m.brokerGroup.Ask(ctx, addr, request)
		},
	})
	m.opts.memberParts, m.live.memberParts = l, l
	return nil
}

// statusOnceStarted is Status for a request that may come before StartMember has returned.
func (m *Member) statusOnceStarted() consensus.Status {
	for !m.started.Load() {
		time.Sleep(time.Millisecond)
	}
	return m.brokerGroup.Status()
}

// compareWithPeers runs the exchange until stop is called.
func (m *Member) compareWithPeers() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var task sync.WaitGroup
	task.Go(func() { m.opts.memberParts.link.Run(ctx) })
	return func() { cancel(); task.Wait() }
}

// takeOver runs before each broker serves. If the member has reopened its store, it applies the live settings again.
func (l *memberParts) takeOver(ctx context.Context, b *Broker) error {
	if last := l.newest.Load(); last == nil || last.store != b.store {
		if err := b.changeStore(ctx, l.first, &b.opts); err != nil {
			return err
		}
	}
	l.newest.Store(b)
	return nil
}

func (l *memberParts) liveSettings() map[string]string {
	o, values := l.first, map[string]string{}
	if b := l.newest.Load(); b != nil {
		o = b.live()
	}
	for _, s := range supportedSettings() {
		if s.Live {
			values[s.Name] = s.Get(o)
		}
	}
	return values
}

// followSettings applies the leader's change. It waits a moment for a member that is between two roles.
func (m *Member) followSettings(properties string) error {
	for range 100 {
		if m.mu.TryLock() { // a term would hold it to its end
			if b := m.standby; b != nil {
				err := b.core.FollowSettings(context.Background(), properties)
				m.live = *b.live()
				m.live.ID, m.live.HA = m.opts.ID, m.opts.HA
				m.mu.Unlock()
				return err
			}
			m.mu.Unlock()
		}
		time.Sleep(15 * time.Millisecond)
	}
	return errors.New("it does not serve as a follower yet")
}
