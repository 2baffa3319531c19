package contexts_test

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/replicated"
	"github.com/rocketstore/rocketstore/workqueue"
)

var memberRows = []row{
	{"replicated.Start", waits, inGroup(0, func(g *group) trial {
		o := g.options(testport.Addr(g.t))
		return reads(func(ctx context.Context) (bool, error) {
			m, err := replicated.Start(ctx, &replicated.Options{
				Dir: o.Dir, Name: o.Name, Self: o.Self, Peers: o.Peers, Store: o.Store, ElectionTimeout: o.ElectionTimeout, Logger: o.Logger,
			})
			if err != nil {
				return false, err
			}
			g.adopt((*consensus.Member)(m))
			return g.leader() == (*consensus.Member)(m), nil
		})
	})},
	{"consensus.Client.StatusOf", refuses, inGroup(1, asksWith(new(consensus.Client).StatusOf))},
	{"consensus.Client.Add", refuses, inGroup(1, addsWith(new(consensus.Client).Add))},
	{"consensus.Client.Remove", refuses, inGroup(1, removesWith(new(consensus.Client).Remove))},
	{"consensus.Client.Transfer", refuses, inGroup(3, transfersWith(new(consensus.Client).Transfer))},
	{"consensus.Member.Relay", refuses, inGroup(3, func(g *group) trial {
		follower := g.follower()
		client, err := new(net.Dialer).DialContext(g.t.Context(), "tcp", g.listen())
		require.NoError(g.t, err)
		g.t.Cleanup(func() { _ = client.Close() }) // Relay may have closed it
		return does(func(ctx context.Context) error { return follower.Relay(ctx, client) }, g.relayed.Load)
	})},
	{"consensus.Recover", refuses, inGroup(1, func(g *group) trial {
		require.NoError(g.t, g.leader().Close(g.t.Context()))
		dir, o := g.dirs[0], &consensus.RecoverOptions{Plain: true, Store: smallStore()}
		return does(func(ctx context.Context) error { return errOf(consensus.Recover(ctx, dir, o)) }, func() bool { return !consensus.IsMember(dir) })
	})},
	{"replicated.Member.Close", records, inGroup(3, func(g *group) trial {
		leader := g.leader()
		job := g.takeJob(leader.Store())
		return does(func(ctx context.Context) error {
			require.NoError(g.t, job.Ack(ctx))
			leader.Store().SetConsumerOffset("T", "reader", 0, 1)
			return (*replicated.Member)(leader).Close(ctx)
		}, func() bool {
			next := g.leader().Store()
			return next.Cursor("T", "reader", 0).Offset() == 1 && g.unfinished(next) == 1
		})
	})},
	{"replicated.Member.Close while Lead finishes a job", records, inGroup(1, func(g *group) trial {
		leader := g.leader()
		g.lastJob.Store(g.takeJob(leader.Store()))
		return does(leader.Close, func() bool {
			g.start(g.peers[0], g.dirs[0])
			return g.unfinished(g.leader().Store()) == 1
		})
	})},
	{"broker.Member.Shutdown", records, inGroup(0, func(g *group) trial {
		o := g.brokerOptions()
		m := g.startBroker(o)
		store := m.Broker().Store()
		require.NoError(g.t, errOf(store.Put(g.t.Context(), newMessage("T", "a"))))
		return does(func(ctx context.Context) error {
			store.SetConsumerOffset("T", "g", 0, 1)
			return m.Shutdown(ctx)
		}, func() bool { return g.startBroker(o).Broker().Store().Cursor("T", "g", 0).Offset() == 1 })
	})},
}

// slowRows lists the rows that wait for three members, apart from one.
var slowRows = []string{"consensus.Client.Transfer", "consensus.Member.Relay"}

// onSockets reports whether a row needs real sockets, and so real time.
func onSockets(r row) bool {
	return slices.ContainsFunc(memberRows, func(other row) bool { return other.name == r.name })
}

func asksWith(statusOf func(context.Context, string) (consensus.Status, error)) func(*group) trial {
	return func(g *group) trial {
		return reads(func(ctx context.Context) (bool, error) {
			status, err := statusOf(ctx, g.peers[0])
			return status.Serving, err
		})
	}
}

// change is a function that changes a group.
type change func(ctx context.Context, via []string, addr string) error

func addsWith(add change) func(*group) trial {
	return func(g *group) trial {
		addr := testport.Addr(g.t)
		return does(func(ctx context.Context) error { return add(ctx, g.peers, addr) }, func() bool { return g.lists(addr) })
	}
}

func removesWith(remove change) func(*group) trial {
	return func(g *group) trial {
		addr := testport.Addr(g.t)
		require.NoError(g.t, new(consensus.Client).Add(g.t.Context(), g.peers, addr))
		return does(func(ctx context.Context) error { return remove(ctx, g.peers, addr) }, func() bool { return !g.lists(addr) })
	}
}

func transfersWith(transfer change) func(*group) trial {
	return func(g *group) trial {
		to := g.follower()
		return does(func(ctx context.Context) error { return transfer(ctx, g.peers, to.Status().Addr) }, func() bool { return g.leader() == to })
	}
}

// group runs members on loopback ports.
type group struct {
	t           *testing.T
	peers, dirs []string
	members     []*consensus.Member
	relayed     atomic.Bool                   // a leader has received a client's connection
	lastJob     atomic.Pointer[workqueue.Job] // Lead acknowledges it when its context has ended
}

// inGroup is the subject of a row that needs a group with a leader and n voters.
func inGroup(n int, prepare func(*group) trial) subject {
	return func(t *testing.T, check func(*testing.T, trial)) {
		g := &group{t: t}
		for range n {
			g.peers, g.dirs = append(g.peers, testport.Addr(t)), append(g.dirs, golden.TempDir(t))
		}
		for i := range n {
			g.start(g.peers[i], g.dirs[i])
		}
		for _, m := range g.members {
			g.await("a vote", func() bool { return m.Status().Voter })
			g.leader()
		}
		check(t, prepare(g))
	}
}

// loneTimeout is the election timeout of a single member, which cannot lose the lead.
const loneTimeout = 20 * time.Millisecond

func (g *group) options(self string) *consensus.Options {
	o := &consensus.Options{Dir: golden.TempDir(g.t), Name: "shop", Self: self, Peers: g.peers, Store: smallStore(), Logger: silent}
	if len(g.peers) < 2 { // a larger group keeps the default, so that its leader lasts on a busy machine
		o.Peers, o.ElectionTimeout = []string{self}, loneTimeout
	}
	o.Broker = &consensus.Broker{Differs: func() string { return "" }, Relayed: func(conn net.Conn) {
		g.relayed.Store(true)
		_ = conn.Close() // it ends the relay
	}}
	o.Lead = func(ctx context.Context, _ *consensus.Term) error {
		<-ctx.Done()
		if job := g.lastJob.Swap(nil); job != nil {
			return job.Ack(ctx)
		}
		return nil
	}
	return o
}

func (g *group) start(self, dir string) {
	o := g.options(self)
	o.Dir = dir
	m, err := consensus.Start(g.t.Context(), o)
	require.NoError(g.t, err)
	g.adopt(m)
}

func (g *group) adopt(m *consensus.Member) {
	g.members = append(g.members, m)
	g.t.Cleanup(func() { require.NoError(g.t, m.Close(context.Background())) })
}

func (g *group) await(what string, done func() bool) {
	g.t.Helper()
	require.Eventually(g.t, done, time.Minute, 5*time.Millisecond, "still waiting for %s", what)
}

func (g *group) leader() *consensus.Member {
	at := -1
	g.await("a leader", func() bool {
		at = slices.IndexFunc(g.members, func(m *consensus.Member) bool { return m.Status().Serving })
		return at >= 0
	})
	return g.members[at]
}

// follower returns a member that knows the leader.
func (g *group) follower() *consensus.Member {
	m := g.members[(slices.Index(g.members, g.leader())+1)%len(g.members)]
	g.await("the leader's address", func() bool { return m.Status().Leader != "" })
	return m
}

// listen returns the address of a port that holds connections open.
func (g *group) listen() string {
	l, err := new(net.ListenConfig).Listen(g.t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(g.t, err)
	g.t.Cleanup(func() { require.NoError(g.t, l.Close()) })
	return l.Addr().String()
}

// lists reports whether the group has admitted an address.
func (g *group) lists(addr string) bool {
	return slices.ContainsFunc(g.leader().Status().Peers, func(p consensus.Peer) bool { return p.Addr == addr })
}

// takeJob puts two jobs, and receives the first. The queue stays open.
func (g *group) takeJob(s *rocketstore.Store) *workqueue.Job {
	for _, body := range []string{"a", "b"} {
		require.NoError(g.t, errOf(s.Put(g.t.Context(), newMessage("T", body))))
	}
	q, err := workqueue.Open(s, "T", "g", nil)
	require.NoError(g.t, err)
	jobs, err := q.Receive(g.t.Context(), 1)
	require.NoError(g.t, err)
	return jobs[0]
}

// unfinished returns the number of jobs that a worker will still receive.
func (g *group) unfinished(s *rocketstore.Store) int64 {
	status, err := s.ConsumerGroup("g").Status(g.t.Context(), "T")
	require.NoError(g.t, err)
	return status.Unread + status.InFlight + status.Retrying
}

// brokerOptions returns the options of a broker that is the only member of its group.
func (g *group) brokerOptions() *broker.Options {
	self := testport.Addr(g.t)
	host, port, err := net.SplitHostPort(self)
	require.NoError(g.t, err)
	number, err := strconv.Atoi(port)
	require.NoError(g.t, err)
	return &broker.Options{
		Name: "a", Dir: golden.TempDir(g.t), BindAddress: host, Port: number, Peers: []string{self}, ElectionTimeout: loneTimeout,
		Store: smallStore(), Logger: silent,
	}
}

func (g *group) startBroker(o *broker.Options) *broker.Member {
	m, err := broker.StartMember(g.t.Context(), o)
	require.NoError(g.t, err)
	g.t.Cleanup(func() { require.NoError(g.t, m.Shutdown(context.Background())) })
	g.await("a broker", func() bool { return m.Broker() != nil })
	return m
}
