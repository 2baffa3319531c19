package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// change runs f at the leader.
func (g *group) change(f func(s *rocketstore.Store) error) {
	g.Helper()
	require.NoError(g, g.try(func(t *Term) error { return f(t.Store()) }))
}

func (g *group) trimming(topic string, before int64) func(*rocketstore.Store) error {
	return func(s *rocketstore.Store) error { return s.Trim(g.Context(), topic, 0, before) }
}

func (g *group) deleting(topic string) func(*rocketstore.Store) error {
	return func(s *rocketstore.Store) error { return s.DeleteTopic(g.Context(), topic) }
}

func (g *group) committing(fill func(*rocketstore.Batch)) func(*rocketstore.Store) error {
	return func(s *rocketstore.Store) error {
		b := s.NewBatch()
		fill(b)
		_, err := b.Commit(g.Context())
		return err
	}
}

func (g *group) setting(key, value string) func(*rocketstore.Store) error {
	return g.committing(func(b *rocketstore.Batch) { b.SetValue(key, []byte(value)) })
}

func (g *group) expiring(o rocketstore.ExpireOptions) func(*rocketstore.Store) error {
	return func(s *rocketstore.Store) error {
		_, err := s.Expire(g.Context(), o)
		return err
	}
}

// onAll calls f for each running member, once it has the leader's log and has deleted what the leader has.
func (g *group) onAll(f func(s *rocketstore.Store)) {
	g.Helper()
	agreed := g.members[g.leader()].current()
	for _, m := range g.members {
		if m.ctx.Err() != nil && m.Err() == nil {
			continue
		}
		g.await("the log", func() bool {
			require.NoError(g, m.Err())
			return m.current().Index >= agreed.Index && m.Status().LogStart >= agreed.Start
		})
		f(m.Store())
	}
}

// holds returns a test that a store has one value, under "k", and that topic Gone is deleted.
func (g *group) holds(value string) func(*rocketstore.Store) {
	return func(s *rocketstore.Store) {
		values, err := s.Values(g.Context(), "")
		require.NoError(g, err)
		require.Equal(g, map[string][]byte{"k": []byte(value)}, values)
		q, exists := s.Queue("Gone", 0)
		require.False(g, exists)
		require.Positive(g, q.Max)
		require.Empty(g, s.ConsumerGroups("Gone"))
	}
}

func (g *group) startsAt(topic string, first int64) func(*rocketstore.Store) {
	return func(s *rocketstore.Store) {
		q, _ := s.Queue(topic, 0)
		require.Equal(g, first, q.Min)
	}
}

func (g *group) wipe(i int) {
	g.kill(i)
	require.NoError(g, os.RemoveAll(g.opts[i].Dir))
	g.start(i)
}

func TestRemovalsAndValuesOutliveLeadersAndRestarts(t *testing.T) {
	longtest.Only(t)
	g := newTimedGroup(t).startAll()
	g.put("T", 10)
	g.put("Gone", 3)
	g.set("of the deleted topic", hour)
	g.change(g.committing(func(b *rocketstore.Batch) { b.SetOffset("Gone", "readers", 0, 2) }))
	g.change(g.trimming("T", 4))
	g.change(g.setting("k", "v"))
	g.change(g.deleting("Due"))
	g.change(g.deleting("Gone"))
	end := g.queueEnd("Gone")
	for range 2 {
		leader := g.leader()
		g.kill(leader)
		g.onAll(g.holds("v"))
		g.cutRaftLog()
		g.start(leader)
		g.onAll(g.holds("v"))
	}
	g.kill(0, 1, 2)
	g.start(0, 1, 2)
	g.onAll(g.holds("v"))
	g.onAll(g.startsAt("T", 4))
	g.put("Gone", 1)
	g.onAll(g.startsAt("Gone", end))
	g.want = nil
	g.requireDelivered()
}

func TestAFollowerRefusesRemovalsAndValues(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 2)
	timed := &message.Message{Topic: "T"}
	timed.SetDeliverAt(time.Now().Add(time.Hour))
	withTimer := g.committing(func(b *rocketstore.Batch) { b.Put(timed); b.SetValue("k", nil) })
	calls := []func(*rocketstore.Store) error{g.trimming("T", 1), g.deleting("T"), g.setting("k", "v"), withTimer}
	g.requireEqual(0, 1, 2)
	g.kill(1, 2)
	g.await("the end of the term", func() bool { return g.members[0].term.Load() == nil })
	for _, call := range append(calls, g.trimming("T", 0), g.trimming("T", 99), g.deleting("Unknown")) {
		require.ErrorIs(t, call(g.members[0].Store()), ErrNotLeader)
	}
	g.requireAcked(g.members[0].Store())
	require.NoError(t, g.members[0].Close(t.Context()))
	require.Contains(t, string(fileContent(t, filepath.Join(g.opts[0].Dir, layout.Marker))), `"hasCatalog": false`)
}

func TestMembersThatMissedExpiredRecordsGetTheCatalog(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	expire := func() {
		g.put("T", 130)
		g.change(g.expiring(rocketstore.ExpireOptions{MaxBytes: 1}))
		g.onAll(func(*rocketstore.Store) {})
	}
	g.put("Gone", 3)
	g.change(g.setting("k", "old"))
	g.change(g.setting("stale", "x"))
	expire()
	require.NoError(t, g.members[2].Close(t.Context()))
	require.FileExists(t, filepath.Join(g.opts[2].Dir, catalog.BaseFile))

	g.change(g.committing(func(b *rocketstore.Batch) { b.DeleteValue("stale") }))
	g.change(g.setting("k", "new"))
	g.change(g.deleting("Gone"))
	expire()
	g.cutRaftLog()
	g.start(2)
	g.onAll(g.holds("new"))
	g.wipe(1)
	g.onAll(g.holds("new"))
	g.awaitVoters(1)
	g.kill(0, 1, 2)
	g.start(0, 1, 2)
	g.onAll(g.holds("new"))
}

func TestValuesThatOnlyTheFoundersFileHasReachAllMembers(t *testing.T) {
	longtest.Only(t)
	g := newGroup(t)
	g.opts[0].Store.HoldDelayed = true // such a store does not write its values again
	g.plain(0, func(s *rocketstore.Store) {
		require.NoError(t, errors.Join(g.putTo(s, "Gone", 1), g.deleting("Gone")(s), g.setting("k", "v")(s)))
		require.NoError(t, errors.Join(g.putTo(s, "T", 50), g.putTo(s, "T", 50), g.expiring(rocketstore.ExpireOptions{MaxBytes: 1})(s)))
		q, _ := s.Queue(names.CatalogTopic, 0)
		require.Equal(t, q.Max, q.Min)
	})
	g.opts[0].Store.HoldDelayed = false
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	g.onAll(g.holds("v"))
	g.wipe(0)
	g.onAll(g.holds("v"))
	g.awaitVoters(0)

	g.kill(0, 1, 2)
	g.harmFile(filepath.Join(g.opts[1].Dir, catalog.BaseFile), 3, 1, flipBits)
	g.start(1)
	g.await("the wait for a catalog", func() bool { return strings.Contains(g.members[1].Status().Waiting, catalogWanted) })
	g.kill(1)
	g.start(1, 2)
	g.onAll(g.holds("v"))
}

func TestAFullGroupRemovesMessagesAndDeletesDeadSegments(t *testing.T) {
	longtest.Only(t)
	const total = 1 << 40
	var used atomic.Int64
	g := startGroup(t, func(_ int, o *Options) {
		o.Store.Retention.RefuseRatio = 0.9
		o.Store.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: used.Load(), Total: total}, nil }
	})
	g.change(g.setting("k", "v"))
	g.put("Gone", 70)
	g.put("T", 70)
	g.change(g.committing(func(b *rocketstore.Batch) { b.SetOffset("Gone", "readers", 0, 2) }))
	used.Store(total / 100 * 95)
	set := g.setting("k", "v")
	g.await("a refusal", func() bool { return errors.Is(set(g.members[g.leader()].Store()), rocketstore.ErrDiskFull) })
	g.change(g.deleting("Gone"))
	g.change(g.trimming("T", 70))
	g.change(g.trimming("T", 70))
	g.await("the deletion", func() bool { return g.members[g.leader()].current().Start >= 2*testSegment })
	g.onAll(g.holds("v"))
	g.wipe(2)
	g.onAll(g.holds("v"))
}

func TestTheLeaderAppliesTopicAgeAndKeepsWhatIsUnconsumed(t *testing.T) {
	longtest.Only(t)
	g := newTimedGroup(t)
	for _, o := range g.opts {
		o.Store.Retention.KeepUnconsumed = true
		o.Store.Retention.TopicAge = func(topic string) time.Duration { return map[string]time.Duration{"Short": time.Minute}[topic] }
	}
	g.startAll()
	g.put("Short", 10)
	g.put("T", 70)
	g.change(g.committing(func(b *rocketstore.Batch) { b.SetOffset("Short", "readers", 0, 4) }))
	g.now.Add(2 * hour)
	g.transfer((g.leader() + 1) % 3)
	expire := g.expiring(rocketstore.ExpireOptions{OlderThan: time.Hour})
	g.change(expire)
	g.onAll(g.startsAt("Short", 4))
	g.onAll(g.startsAt("T", 0))

	g.change(g.committing(func(b *rocketstore.Batch) { b.SetOffset("Short", "readers", 0, g.queueEnd("Short")) }))
	g.change(expire)
	g.onAll(func(s *rocketstore.Store) {
		start, _ := s.Bounds()
		require.Positive(t, start)
	})
}

func TestMaxAgeHoldsInAQuietGroup(t *testing.T) {
	longtest.Only(t)
	g := newTimedGroup(t)
	for _, o := range g.opts {
		o.Store.Retention.MaxAge = time.Hour
	}
	g.startAll()
	g.put("T", 2)
	g.now.Add(2 * hour)
	g.put("T", 1)
	g.change(g.expiring(rocketstore.ExpireOptions{}))
	g.onAll(g.startsAt("T", 2))
}

func TestADamagedRecordOfTheCatalogIsRepaired(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("T", 1)
	g.put("Gone", 1)
	g.change(g.deleting("Gone"))
	g.change(g.setting("k", "v"))
	g.put("T", 300) // recovery reads only the last segments
	g.cutRaftLog()
	g.onAll(g.holds("v"))
	require.NoError(t, g.members[2].Close(t.Context()))
	for r, err := range g.members[0].Store().Messages(names.CatalogTopic, 0, 0) {
		require.NoError(t, err)
		g.flipLog(r.PhysicalOffset+inBody, 2)
	}
	require.NoError(t, os.Remove(filepath.Join(g.opts[2].Dir, catalog.CacheFile)))
	g.start(2)
	g.onAll(func(s *rocketstore.Store) {
		g.await("the value", func() bool {
			_, ok, _ := s.Value(t.Context(), "k")
			return ok
		})
	})
	g.onAll(g.holds("v"))
}

func TestANewLeaderKnowsTheSubscribersThatRetentionWaitsFor(t *testing.T) {
	longtest.Only(t)
	g := newTimedGroup(t)
	for _, o := range g.opts {
		o.Store.Retention.KeepUnconsumed = true
	}
	g.startAll()
	g.change(func(s *rocketstore.Store) error {
		s.SetConsumerOffset("T", "readers", 0, 0)
		if err := s.SaveConsumerOffsets(); err != nil {
			return err
		}
		_, err := workqueue.Open(s, "T", "workers", nil)
		return err
	})
	old := g.leader()
	require.ErrorIs(t, g.members[(old+1)%3].Store().SaveConsumerOffsets(), ErrNotLeader)
	g.kill(old)
	g.put("T", 1)
	require.Equal(t, []string{"readers", "workers"}, g.members[g.leader()].Store().ConsumerGroups("T"))
}

func TestATopicThatRocketMQDeletedIsNewOnAllMembers(t *testing.T) {
	longtest.Only(t)
	longAgo := func() int64 { return 1 } // or a delayed message for Gone would be due
	g := newGroup(t, func(_ int, o *Options) { o.Store = rocketstore.Options{Now: longAgo} })
	g.opts[0].Dir = golden.Unpack(t, "deleted-topics/4.9.7-clean")
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	g.store(&message.Message{Topic: "Gone", Body: []byte("again")})
	g.onAll(func(s *rocketstore.Store) {
		var bodies []string
		for id := range int32(2) {
			for r, err := range s.Messages("Gone", id, 0) {
				require.NoError(t, err)
				bodies = append(bodies, string(r.Body))
			}
		}
		require.Equal(t, []string{"again"}, bodies)
	})
}

func TestAMemberGetsTheValuesOfALostSegmentThatHasExpired(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t)
	g.put("Gone", 1)
	g.change(g.deleting("Gone"))
	g.change(g.setting("k", "v"))
	g.put("T", 200)
	g.cutRaftLog()
	g.onAll(g.holds("v"))
	require.NoError(t, g.members[2].Close(t.Context()))
	require.NoError(t, os.Remove(segmentFile(g.opts[2].Dir, 0)))
	require.NoError(t, os.Remove(filepath.Join(g.opts[2].Dir, catalog.CacheFile)))
	g.change(g.expiring(rocketstore.ExpireOptions{MaxBytes: 2 * testSegment}))
	g.start(2)
	g.put("T", 1)
	g.onAll(g.holds("v"))
}
