package replicated_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/jobtest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replicated"
)

// Package consensus has the tests of a group's behaviour.

func TestALeaderStoresAndShowsItInItsStatus(t *testing.T) {
	self, terms := testport.Addr(t), make(chan *replicated.Term, 1)
	m, err := replicated.Start(t.Context(), &replicated.Options{
		Dir: golden.TempDir(t), Name: "shop", Self: self, Peers: []string{self}, ElectionTimeout: 50 * time.Millisecond,
		Store: rocketstore.Options{SegmentSize: 64 << 10, QueueSegmentSize: 2000, NoIndex: true},
		Lead: func(_ context.Context, term *replicated.Term) error {
			terms <- term
			return nil
		},
	})
	require.NoError(t, err)
	term := <-terms
	require.Same(t, m.Store(), term.Store())
	require.NoError(t, term.Verify())
	stored, err := term.Store().Put(t.Context(), &message.Message{Topic: "T", Body: []byte("a")})
	require.NoError(t, err)
	var saved, loaded config.Topics
	saved.Table.Set("T", config.NewTopic("T"))
	require.NoError(t, term.Store().SaveTable(&saved))
	require.NoError(t, term.LoadTable(&loaded))
	require.Equal(t, 1, loaded.Table.Len())

	s := m.Status()
	require.Empty(t, s.Problem())
	require.Equal(t, []any{replicated.Leader, self, term.Number(), int64(stored.Size)}, []any{s.Role, s.Leader, s.Term, s.LogEnd})
	require.Len(t, s.Peers, 1)

	require.NoError(t, m.Close(t.Context()))
	<-m.Done()
	require.NoError(t, m.Err())
	require.Equal(t, "has stopped", m.Status().Problem())
	require.ErrorIs(t, term.Verify(), replicated.ErrNotLeader)
}

func TestStartNamesTheMissingOptions(t *testing.T) {
	m, err := replicated.Start(t.Context(), nil)
	require.ErrorContains(t, err, "needs a directory")
	require.Nil(t, m)
}

func TestNamedJobsAndTheirScheduleGoOnAtTheNextLeader(t *testing.T) {
	longtest.Only(t)
	peers, leaders := []string{testport.Addr(t), testport.Addr(t), testport.Addr(t)}, make(chan int, 100)
	members, queues := make([]*replicated.Member, len(peers)), make([]jobtest.Queues, len(peers))
	for i, self := range peers {
		m, err := replicated.Start(t.Context(), &replicated.Options{
			Dir: golden.TempDir(t), Name: "shop", Self: self, Peers: peers,
			Store: rocketstore.Options{SegmentSize: 64 << 10, QueueSegmentSize: 2000, NoIndex: true},
			Lead: func(context.Context, *replicated.Term) error {
				leaders <- i
				return nil
			},
		})
		require.NoError(t, err)
		t.Cleanup(func() { _ = m.Close(context.Background()) }) // the test closes one itself
		members[i] = m
	}
	first, scene := <-leaders, &jobtest.Scene{Pause: time.Hour}
	for i, m := range members {
		queues[i] = jobtest.Open(t, m.Store())
		if i != first {
			scene.Repeat(t, queues[i])
		}
	}
	scene.Fill(t, queues[first])
	require.NoError(t, members[first].Close(t.Context()))
	scene.Require(t, queues[<-leaders], false)
}
