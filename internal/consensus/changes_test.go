package consensus

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

func with(t *testing.T, topic string, properties ...string) *message.Message {
	p, err := message.NewProperties(properties...)
	require.NoError(t, err)
	return &message.Message{Topic: topic, Body: []byte("body"), Properties: p}
}

func prepared(t *testing.T, topic string) *message.Message {
	return with(t, topic, message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "P")
}

func TestNothingIsStoredWithoutAMajority(t *testing.T) {
	g := startGroup(t)
	leader, term := g.term()
	g.kill((leader+1)%3, (leader+2)%3)
	require.ErrorIs(t, g.putTo(term.Store(), "T", 1), ErrNotLeader)
	require.ErrorIs(t, term.Verify(), ErrNotLeader)
	require.Zero(t, g.members[leader].Status().LogEnd)
}

func TestStoreTimeNeverGoesBack(t *testing.T) {
	longtest.Only(t)
	var now atomic.Int64
	now.Store(1_800_000_000_000)
	g := startGroup(t, func(_ int, o *Options) { o.Store.Now = now.Load })
	first := g.store(with(t, "T"))
	now.Add(-5000)
	g.kill(g.leader())
	require.Equal(t, first.StoreTimestamp, g.store(with(t, "T")).StoreTimestamp)
}

func TestRefusedChangesLeaveTheLogsEqual(t *testing.T) {
	g := startGroup(t)
	g.put("T", 1)
	require.ErrorIs(t, g.try(func(term *Term) error { return g.putTo(term.Store(), "T", 70) }), rocketstore.ErrMessageIllegal)
	for _, wrong := range []entry{{place: -1}, {place: 1}, {term: 1}} {
		require.ErrorIs(t, g.try(func(term *Term) error {
			e := entry{term: term.number - wrong.term, place: term.member.current().End + wrong.place, log: []byte("x")}
			future := term.raft.Apply(e.encode(), 0)
			if err := future.Error(); err != nil {
				return notLeader(err)
			}
			return future.Response().(error)
		}), errMisplaced)
	}
	g.put("T", 1)
	g.requireEqual(0, 1, 2)
}

func TestTransactionsEndOnceAcrossLeaders(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, line := range []string{"3.1", "4.9", "5.3"} {
		t.Run(line, func(t *testing.T) {
			g := startGroup(t, func(_ int, o *Options) { o.Store.Dialect = line })
			end := func(half rocketstore.PutResult, commit bool) error {
				return g.try(func(term *Term) error {
					_, err := term.Store().EndTransaction(t.Context(), rocketstore.TransactionEnd{
						ProducerGroup: "P", PreparedOffset: half.PhysicalOffset, Number: half.QueueOffset, Commit: commit,
					})
					return err
				})
			}
			a, b, c := g.store(prepared(t, "A")), g.store(prepared(t, "B")), g.store(prepared(t, "C"))
			ended := []error{nil, rocketstore.ErrAlreadyEnded} // the second after an election
			require.Contains(t, ended, end(a, true))
			require.Contains(t, ended, end(b, false))
			g.kill(g.leader())
			require.ErrorIs(t, end(a, true), rocketstore.ErrAlreadyEnded)
			require.ErrorIs(t, end(b, true), rocketstore.ErrAlreadyEnded)
			require.Contains(t, ended, end(c, true))
			require.Equal(t, []int64{1, 0, 1}, []int64{g.queueEnd("A"), g.queueEnd("B"), g.queueEnd("C")})
			require.Greater(t, g.store(prepared(t, "D")).QueueOffset, c.QueueOffset)
		})
	}
}

type silentProducer struct{}

func (silentProducer) Check(context.Context, rocketstore.CheckRequest) error { return nil }

func TestLeaderChecksAndGivesUpForAll(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, func(_ int, o *Options) {
		o.Store.Checks = rocketstore.Checks{Checker: silentProducer{}, Every: 20 * time.Millisecond, MinAge: 1, Max: 2}
	})
	g.store(prepared(t, "T"))
	g.await("two checks", func() bool {
		n := g.queueEnd(names.GiveUpTopic)
		return n > 0 && g.queueEnd(names.OpTopic) == n && g.queueEnd(names.HalfTopic) == 3*n
	})
	g.requireEqual(0, 1, 2)
}

func TestDelayedMessagesArriveOnceAcrossLeaders(t *testing.T) {
	longtest.Only(t)
	var now atomic.Int64
	now.Store(1_800_000_000_000)
	g := startGroup(t, func(_ int, o *Options) { o.Store.Now = now.Load })
	for range 2 {
		for range 5 {
			g.store(with(t, "T", message.PropertyDelay, "1"))
		}
		leader := g.leader()
		g.kill(leader)
		g.start(leader)
		want := g.queueEnd(names.ScheduleTopic)
		g.await("the delivery", func() bool {
			now.Add(1000)
			return (*assembly.Store)(g.members[g.leader()].Store()).DelayOffsets()[1] == want
		})
		require.Equal(t, want, g.queueEnd("T"))
	}
	g.requireEqual(0, 1, 2)
}

func TestOffsetsAndTablesReachAllMembers(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	topics := &config.Topics{}
	topics.Table.Set("Orders", config.NewTopic("Orders"))
	require.NoError(t, g.try(func(term *Term) error {
		term.Store().SetConsumerOffset("T", "gone", 0, 3)
		return errors.Join(term.Store().SaveTable(topics), term.replicateOffsets())
	}))
	for i, m := range g.members {
		g.await("offsets and topics", func() bool {
			s := g.members[g.leader()].Store()
			s.ForgetConsumerOffsets(func(_, group string) bool { return group == "gone" })
			s.SetConsumerOffset("T", "G", 0, 7)
			text, _ := os.ReadFile(filepath.Join(g.opts[i].Dir, topics.File()))
			all := m.store.Load().ConsumerOffsets()
			return strings.Contains(string(text), "Orders") && len(all) == 1 && all[0].Offset == 7
		})
	}
	g.cutRaftLog()
	g.kill(0, 1, 2)
	g.start(1, 2)
	_, term := g.term()
	loaded := &config.Topics{}
	require.NoError(t, term.LoadTable(loaded))
	require.Equal(t, 1, loaded.Table.Len())
	require.Equal(t, []progress.Offset{{Topic: "T", Group: "G", Offset: 7}}, (*assembly.Store)(term.Store()).ConsumerOffsets())
}

func TestRoomGoesByTheMajorityAndRetentionByTheFullest(t *testing.T) {
	longtest.Only(t)
	const total = 1 << 30
	var used [3]atomic.Int64
	g := startGroup(t, func(i int, o *Options) {
		o.Store.Retention.RefuseRatio = 0.9
		o.Store.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: used[i].Load(), Total: total}, nil }
	})
	put := func() error { return g.try(func(term *Term) error { return g.putTo(term.Store(), "T", 1) }) }
	used[2].Store(total)
	g.await("the fullest disk", func() bool {
		space, _ := (*assembly.Store)(g.members[g.leader()].Store()).Retention().Usage()
		use := space.Ratio()
		return use == 1 && put() == nil
	})
	used[1].Store(total / 100 * 95)
	g.await("a refusal", func() bool { return errors.Is(put(), rocketstore.ErrDiskFull) })
	used[1].Store(0)
	g.await("room", func() bool { return put() == nil })
	g.requireEqual(0, 1, 2)
}
