package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/message"
)

const testSegment = 64 << 10

// group runs members in one process, and remembers what they acknowledged.
type group struct {
	*testing.T
	opts    []*Options
	members []*Member

	mu    sync.Mutex
	sent  int
	acked []ack
}

type ack struct {
	topic, body string
	offset      int64
}

// newGroup prepares three members.
func newGroup(t *testing.T, changes ...func(i int, o *Options)) *group {
	t.Parallel()
	g := &group{T: t}
	peers := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}
	for i, addr := range peers {
		g.prepare(addr, peers)
		for _, change := range changes {
			change(i, g.opts[i])
		}
	}
	return g
}

func startGroup(t *testing.T, changes ...func(i int, o *Options)) *group {
	g := newGroup(t, changes...)
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	return g
}

func (g *group) prepare(addr string, peers []string) {
	g.opts = append(g.opts, &Options{
		Dir: golden.TempDir(g), Name: "shop", Self: addr, Peers: peers, ElectionTimeout: 150 * time.Millisecond,
		Logger: slog.New(slog.NewTextHandler(g.Output(), nil)).With("member", len(g.opts)),
		Store: rocketstore.Options{
			SegmentSize: testSegment, QueueSegmentSize: 20_000, IndexSlots: 100, IndexEntries: 1000, StateSegmentSize: 2400,
			RedoSegmentSize: 2000, Retention: rocketstore.Retention{Interval: 1},
		},
	})
	g.members = append(g.members, nil)
}

func (g *group) start(which ...int) {
	for _, i := range which {
		m, err := Start(g.Context(), g.opts[i])
		require.NoError(g, err)
		g.members[i] = m
		g.Cleanup(func() { _ = m.Close(g.Context()) })
	}
}

// kill stops members without a hand-over, and leaves their stores unclean.
func (g *group) kill(which ...int) {
	for _, i := range which {
		g.members[i].stop(errClosed)
		if s := g.members[i].Store(); s != nil {
			_ = s.Abandon()
		}
	}
	for _, i := range which {
		<-g.members[i].Done()
	}
}

func (g *group) await(what string, done func() bool) {
	g.Helper()
	for began := time.Now(); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			for _, m := range g.members {
				if m != nil {
					g.Logf("%+v: %v", m.Status(), m.Err())
				}
			}
			g.Fatal("still waiting for " + what)
		}
	}
}

func (g *group) awaitVoters(which ...int) {
	g.Helper()
	for _, i := range which {
		g.await("a vote", func() bool {
			require.NoError(g, g.members[i].Err())
			return g.members[i].Status().Voter
		})
	}
}

// failure waits until a member has stopped by itself.
func (g *group) failure(i int) error {
	g.Helper()
	g.await("a failure", func() bool { return g.members[i].Err() != nil })
	<-g.members[i].Done()
	return g.members[i].Err()
}

// term waits for a serving leader.
func (g *group) term() (leader int, t *Term) {
	g.Helper()
	g.await("a leader", func() bool {
		for i, m := range g.members {
			if m != nil && m.Status().Serving {
				leader, t = i, m.term.Load()
			}
		}
		return t != nil
	})
	return leader, t
}

func (g *group) leader() int {
	i, _ := g.term()
	return i
}

// try runs f at the leader, again after each election. A loaded machine may cause one at any time.
func (g *group) try(f func(t *Term) error) (err error) {
	g.Helper()
	g.await("an answer", func() bool {
		_, t := g.term()
		err = f(t)
		return !errors.Is(err, ErrNotLeader)
	})
	return err
}

func (g *group) store(m *message.Message) (res rocketstore.PutResult) {
	g.Helper()
	require.NoError(g, g.try(func(t *Term) (err error) {
		res, err = t.Store().Put(g.Context(), m)
		return err
	}))
	return res
}

// putTo stores a batch of messages of 1 KB.
func (g *group) putTo(s *rocketstore.Store, topic string, n int) error {
	var batch []*message.Message
	g.mu.Lock()
	for range n {
		g.sent++
		batch = append(batch, &message.Message{Topic: topic, Body: fmt.Append(nil, g.sent, strings.Repeat("x", 1000))})
	}
	g.mu.Unlock()
	results, err := s.PutBatch(g.Context(), batch)
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := 0; err == nil && i < n; i++ {
		g.acked = append(g.acked, ack{topic, string(batch[i].Body), results[i].QueueOffset})
	}
	return err
}

func (g *group) put(topic string, n int) {
	g.Helper()
	for ; n > 0; n -= 10 {
		require.NoError(g, g.try(func(t *Term) error { return g.putTo(t.Store(), topic, min(n, 10)) }))
	}
}

// cutRaftLog makes the running members forget the entries up to now.
func (g *group) cutRaftLog() {
	g.put("T", 1)
	index := g.members[g.leader()].current().Index
	for _, m := range g.members {
		g.await("a short log", func() bool {
			if m.ctx.Err() != nil {
				return true
			}
			m.appliedBytes.Store(1 << 30)
			first, _ := m.files.FirstIndex()
			return first >= index || first == 0
		})
	}
}

func (g *group) transfer(to int) {
	g.Helper()
	g.await("the transfer", func() bool {
		ctx, cancel := context.WithTimeout(g.Context(), 10*time.Second)
		defer cancel()
		return new(Client).Transfer(ctx, g.opts[to].Peers, g.opts[to].Self) == nil && g.leader() == to
	})
}

// requireEqual waits until members have the leader's log, and looks for all acknowledged messages in their queues.
func (g *group) requireEqual(which ...int) {
	g.Helper()
	leader := g.members[g.leader()]
	agreed := leader.current()
	want, err := readLog(leader.store.Load(), agreed.Start, agreed.End)
	require.NoError(g, err)
	for _, i := range which {
		m := g.members[i]
		g.await("the log", func() bool {
			require.NoError(g, m.Err())
			return m.current().Index >= agreed.Index
		})
		require.NoError(g, m.Store().WaitDispatched(g.Context(), agreed.End))
		got, err := readLog(m.store.Load(), agreed.Start, agreed.End)
		require.NoError(g, err)
		require.Equal(g, checksum(want), checksum(got))
		g.requireAcked(m.Store())
	}
}

func (g *group) requireAcked(s *rocketstore.Store) {
	g.Helper()
	for _, a := range g.acked {
		res, err := s.Get(g.Context(), rocketstore.GetRequest{Topic: a.topic, Offset: a.offset, Max: 1})
		require.NoError(g, err)
		require.Len(g, res.Records, 1, "%s at %d: %v", a.topic, a.offset, res.Status)
		require.Equal(g, a.body, string(res.Records[0].Body))
		res.Release()
	}
}

// queueEnd returns the end of a topic's queue 0 at the leader.
func (g *group) queueEnd(topic string) int64 {
	res, err := g.members[g.leader()].Store().Get(g.Context(), rocketstore.GetRequest{Topic: topic, Offset: 1 << 40})
	require.NoError(g, err)
	return res.Max
}

// plain opens a member's directory as an ordinary store.
func (g *group) plain(i int, f func(s *rocketstore.Store)) {
	g.Helper()
	s, err := rocketstore.Open(g.opts[i].Dir, &g.opts[i].Store)
	require.NoError(g, err)
	f(s)
	require.NoError(g, s.Close(g.Context()))
}
