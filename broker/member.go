package broker

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/register"
	"github.com/rocketstore/rocketstore/broker/internal/remote"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/replicated"
)

// Member is one of three or five brokers that share a name and a replicated store. While it leads, it runs a [Broker].
// Otherwise it is registered as a slave, answers status requests and reads, passes oneway sends and some changes of
// administrators to the leader, and refuses other changes. With access rules, it does so only while a majority confirms them.
type Member struct {
	opts        Options // set by StartMember
	brokerGroup *consensus.Member
	serving     atomic.Pointer[Broker]
	hooks       atomic.Pointer[rocketstore.Options] // the store's callbacks into the newest Broker
	started     atomic.Bool                         // group is set
	forwarder   *remote.Forwarder
	reach       register.Reach
	done        chan struct{}

	mu      sync.Mutex // held for a whole term; guards the fields below
	live    Options    // opts with the changes made at run time
	standby *Broker    // serves the client port between the terms
}

// StartMember starts a member of the group that o.Peers lists. It returns once the group's port is open; the member
// recovers its store and finds its group in the background. Before that it waits for its own DNS name, until ctx ends.
func StartMember(ctx context.Context, o *Options) (*Member, error) {
	opts, err := o.forMember(ctx)
	if err != nil {
		return nil, err
	}
	m := &Member{opts: opts, live: opts, done: make(chan struct{})}
	if err := m.linkPeers(); err != nil {
		return nil, err
	}
	if err := m.checkCanServe(ctx); err != nil {
		return nil, err
	}
	port, err := listenGRPC(ctx, &opts, m.relay)
	if err != nil {
		return nil, err
	}
	link := m.opts.memberParts.link
	own := &consensus.Broker{Answer: link.Answer, Differs: link.Differs, Serves: func() bool { return m.Broker() != nil }, Forwarded: m.adopt}
	if port != nil {
		m.opts.grpcPort, m.live.grpcPort, own.Relayed = port, port, port.Adopt
	}
	var findable func() bool
	if len(opts.NameServers) > 0 {
		findable = m.reach.Answering
	}
	m.mu.Lock() // a term must not begin before group is set
	defer m.mu.Unlock()
	m.brokerGroup, err = consensus.Start(ctx, &consensus.Options{
		Dir: opts.Dir, Name: opts.Name, Peers: o.Peers, Self: opts.Self, BindAddress: opts.BindAddress, Allowed: opts.HAAllowed,
		Protection: opts.HAProtection,
		Store:      m.storeOptions(), ElectionTimeout: opts.ElectionTimeout, Lead: m.lead, Logger: opts.Logger,
		Findable: findable, Broker: own,
	})
	if err != nil {
		port.close()
		return nil, err
	}
	m.forwarder = remote.NewForwarder(m.brokerGroup.DialLeader, opts.Logger)
	m.started.Store(true)
	go m.standBy()
	return m, nil
}

// relay passes a gRPC client to the leader.
func (m *Member) relay(ctx context.Context, client net.Conn) error {
	if !m.started.Load() {
		return consensus.ErrNotLeader
	}
	return m.brokerGroup.Relay(ctx, client)
}

// adopt serves the requests that a follower passes on for one client.
func (m *Member) adopt(conn net.Conn) {
	if b := m.Broker(); b != nil {
		b.front.Server.Adopt(conn)
	} else {
		_ = conn.Close() // the term has just ended
	}
}

// checkCanServe finds the mistakes that would otherwise show only at a failover.
func (m *Member) checkCanServe(ctx context.Context) error {
	b, err := newBroker(ctx, &m.opts)
	if err != nil {
		return err
	}
	defer b.cancel()
	if _, err := remoting.ServerTLSOf(&m.opts.TLS, m.opts.Logger); err != nil {
		return optionsError([]error{err})
	}
	m.hooks.Store(b.storeOptions())
	listeners, err := listen(ctx, &m.opts)
	return errors.Join(err, closeAll(listeners))
}

// storeOptions returns options whose callbacks reach the Broker of the current term.
func (m *Member) storeOptions() rocketstore.Options {
	o := *m.hooks.Load()
	o.Tables = m.opts.Store.Tables
	o.Queued = func(u rocketstore.QueuedUnit) { m.hooks.Load().Queued(u) }
	o.Checks.Checker = memberChecker{m}
	o.Checks.Enabled = func() bool { return m.Broker() != nil && m.hooks.Load().Checks.Enabled() }
	if o.Checks.CanAsk != nil {
		o.Checks.CanAsk = func(group string) bool { return m.hooks.Load().Checks.CanAsk(group) }
	}
	return o
}

type memberChecker struct{ member *Member }

func (c memberChecker) Check(ctx context.Context, r rocketstore.CheckRequest) error {
	return c.member.hooks.Load().Checks.Checker.Check(ctx, r)
}

// Broker returns the running broker, or nil unless the member leads. Each term has a new one.
func (m *Member) Broker() *Broker { return m.serving.Load() }

// Addr returns the host:port on which the member serves clients.
func (m *Member) Addr() string { return joinHostPort(m.opts.BindAddress, m.opts.Port) }

// Status returns the member's view of its group.
func (m *Member) Status() replicated.Status { return (*replicated.Member)(m.brokerGroup).Status() }

// Done is closed when the member has stopped.
func (m *Member) Done() <-chan struct{} { return m.done }

// Err returns why the member has stopped by itself, or nil.
func (m *Member) Err() error { return m.brokerGroup.Err() }

// Shutdown stops the member and closes its store. A leader first finishes its requests and hands over, even if ctx has ended;
// see [replicated.Member.Close].
func (m *Member) Shutdown(ctx context.Context) error {
	m.opts.grpcPort.close() // first, so that clients go to another member
	err := m.brokerGroup.Close(ctx)
	<-m.done
	return err
}

// termGrace is the time for finishing requests at the end of a term.
const termGrace = time.Second

// lead serves clients for one term. Each term gets a new Broker on the member's store, because another leader may have changed
// the tables meanwhile. So no connection and no cached table survives an election.
func (m *Member) lead(ctx context.Context, t *consensus.Term) error {
	if err := m.opts.memberParts.link.CatchUp(ctx); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopStandby()
	b, err := m.startBroker(ctx, &m.live, t.Store(), t)
	if err != nil {
		return err
	}
	m.serving.Store(b)
	<-ctx.Done()
	m.serving.Store(nil)
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), termGrace)
	defer cancel()
	err = b.Shutdown(grace)
	m.live = *b.live()
	m.live.HA = m.opts.HA
	return err
}

// standBy serves as a slave between its terms.
func (m *Member) standBy() {
	defer close(m.done)
	defer m.compareWithPeers()()
	defer m.forwarder.Close()
	defer m.opts.grpcPort.close()
	defer m.reach.Start(m.opts.NameServers, m.opts.nameServerClient())()
	tick := time.NewTicker(time.Second / 10)
	defer tick.Stop()
	for {
		select {
		case <-m.brokerGroup.Done():
			m.stopStandby() // no term runs any more
			return
		case <-tick.C:
			if err := m.updateStandby(); err != nil {
				m.opts.Logger.Warn("cannot serve as a slave", "err", err)
				time.Sleep(time.Second)
			}
		}
	}
}

// updateStandby starts a follower's broker, whose id is its place in the list of members. A new store gets a new broker.
func (m *Member) updateStandby() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, store, o := m.brokerGroup.Status(), m.brokerGroup.Store(), m.live
	o.ID = 1 + int64(slices.IndexFunc(s.Peers, func(p consensus.Peer) bool { return p.Addr == s.Addr }))
	knowsRules := o.memberParts.link.Current()
	if knowsRules && m.standby != nil && m.standby.opts.ID == o.ID && m.standby.store == store {
		return nil
	}
	m.stopStandby()
	listed := o.ID != 0
	standsBy := s.Role == consensus.Follower || s.Role == consensus.Candidate
	if !listed || !s.Voter || !standsBy || !knowsRules {
		return nil
	}
	return m.startStandby(o, store)
}

func (m *Member) startStandby(o Options, store *rocketstore.Store) (err error) {
	o.HA = false
	m.standby, err = m.startBroker(context.Background(), &o, store, nil)
	return err
}

// startBroker starts a broker on the member's store. Without a term, it serves as a follower.
func (m *Member) startBroker(ctx context.Context, o *Options, store *rocketstore.Store, t *consensus.Term) (*Broker, error) {
	return start(ctx, o, func(ctx context.Context, o *Options) (*Broker, error) {
		b, err := newBroker(ctx, o)
		if err != nil {
			return nil, err
		}
		m.hooks.Store(b.storeOptions())
		s := core.Storage{Store: store, Member: m.brokerGroup}
		if t != nil {
			s.Term = t
			for _, table := range b.core.Tables() {
				if err := t.LoadTable(table); err != nil {
					return nil, err
				}
			}
		}
		if err := b.prepare(ctx, s); err != nil {
			return nil, err
		}
		if t == nil {
			b.front.Forwarder = m.forwarder
		}
		return b, nil
	})
}

func (m *Member) stopStandby() {
	if b := m.standby; b != nil {
		grace, cancel := context.WithTimeout(context.Background(), termGrace/10)
		defer cancel()
		_ = b.Shutdown(grace) // it has nothing to save, and clients repeat their reads
		m.standby = nil
	}
}
