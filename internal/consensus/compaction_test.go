package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// smallCompaction gives each member other sizes.
func smallCompaction(i int, o *Options) {
	o.Store.Compaction = rocketstore.Compaction{SegmentSize: int64(i+1) * 4600, QueueSegmentSize: 460}
}

func compacting(topic string) func(*rocketstore.Store) error {
	return func(s *rocketstore.Store) error { return s.SetCompacted(topic) }
}

// putKeys stores pairs such as "key=value". "key=" deletes the key.
func (g *group) putKeys(topic, pairs string) {
	g.Helper()
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		g.store(&message.Message{Topic: topic, Body: []byte(value), Properties: message.Properties("KEYS\x01" + key + "\x02")})
	}
}

// hasKeys returns a test that reading a topic, and Last, lead to just these sorted pairs.
func (g *group) hasKeys(topic, pairs string) func(*rocketstore.Store) {
	return func(s *rocketstore.Store) {
		g.Helper()
		_, _, err := s.Last(g.Context(), topic, 0, "none")
		require.NoError(g, err)
		values, got := map[string]string{}, []string{}
		q, _ := s.Queue(topic, 0)
		for r, err := range s.Messages(topic, 0, q.Min) {
			require.NoError(g, err)
			values[string(message.Lookup(r.Properties, message.PropertyKeys))] = string(r.Body)
		}
		for _, key := range slices.Sorted(maps.Keys(values)) {
			r, ok, err := s.Last(g.Context(), topic, 0, key)
			require.NoError(g, err)
			require.Equal(g, values[key], string(r.Body))
			if ok {
				got = append(got, key+"="+values[key])
			}
		}
		require.Equal(g, pairs, strings.Join(got, " "))
	}
}

// expireAll makes the running members delete all present records.
func (g *group) expireAll() {
	g.put("T", 130)
	g.change(g.expiring(rocketstore.ExpireOptions{MaxBytes: 1}))
	g.onAll(func(*rocketstore.Store) {})
}

func TestCompactedTopicsOutliveLeadersAndReplayedTables(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, smallCompaction)
	g.change(compacting("K"))
	g.putKeys("K", "earlier=1")
	g.change(g.deleting("K"))
	g.putKeys("K", "a=1")
	g.change(compacting("K"))
	g.putKeys("K", "b=1 c=1")
	g.transfer((g.leader() + 1) % 3)
	g.putKeys("K", "b=2 c=")
	g.expireAll()
	sizes := (*assembly.Store)(g.members[0].Store()).Compactor().Sizes()
	g.onAll(func(s *rocketstore.Store) { require.Equal(t, sizes, (*assembly.Store)(s).Compactor().Sizes()) })
	g.onAll(g.hasKeys("K", "a=1 b=2"))

	g.kill(0, 1, 2)
	require.NoError(t, os.WriteFile(filepath.Join(g.opts[0].Dir, topicsFile()), []byte(`{"topicConfigTable":{"T":{"topicName":"T"}}}`), 0o600))
	require.NoError(t, os.Remove(filepath.Join(g.opts[1].Dir, topicsFile())))
	g.harmFile(filepath.Join(g.opts[1].Dir, layout.CompactedTopics), 20, 1, flipBits)
	g.start(0) // alone, it gets no further than its snapshot
	g.await("the snapshot", func() bool { return g.members[0].raft.Load() != nil })
	g.hasKeys("K", "a=1 b=2")(g.members[0].Store())
	g.start(1, 2)
	g.onAll(g.hasKeys("K", "a=1 b=2"))

	g.change(g.deleting("K"))
	g.expireAll()
	for _, o := range g.opts {
		require.NoDirExists(t, filepath.Join(o.Dir, compactlog.LogRoot, "K"))
	}
}

func TestMembersThatMissedExpiredRecordsGetTheCompactionLogs(t *testing.T) {
	longtest.Only(t)
	g := startGroup(t, smallCompaction)
	for _, topic := range []string{"K", "Gone", "Trimmed", "Again"} {
		g.change(compacting(topic))
		g.putKeys(topic, "a=1 b=1")
	}
	g.expireAll()
	require.NoError(t, g.members[2].Close(t.Context()))
	g.putKeys("K", "a= c=1 b=2")
	g.change(g.deleting("Gone"))
	g.onAll(func(s *rocketstore.Store) { require.NoError(t, s.Compact(t.Context(), "K")) })
	end := g.queueEnd("Trimmed")
	g.expireAll()
	g.cutRaftLog()
	g.kill(0, 1) // until a restart they can still send the entries that they have cut
	g.start(0, 1, 2)
	g.onAll(g.hasKeys("K", "b=2 c=1"))
	q, _ := g.members[2].Store().Queue("K", 0)
	require.Positive(t, q.Min, "it has the result of another member's round")
	require.NoDirExists(t, filepath.Join(g.opts[2].Dir, compactlog.LogRoot, "Gone"))

	g.transfer(2)
	g.putKeys("Again", "late=1")
	g.expireAll() // the leader's snapshot may now end before its log starts
	g.change(g.trimming("Trimmed", end-1))
	g.change(g.deleting("Again"))
	g.change(compacting("Again"))
	g.putKeys("Again", "c=1")
	g.wipe(1)
	g.putKeys("K", "d=1")
	g.onAll(g.hasKeys("K", "b=2 c=1 d=1"))
	g.onAll(g.hasKeys("Again", "c=1"))
	g.onAll(g.hasKeys("Trimmed", "b=1"))

	g.kill(0) // its files may still have the trimmed message, and it has no queue to apply the trim to
	require.NoError(t, g.members[0].removeDerived())
	g.start(0)
	g.onAll(g.hasKeys("Trimmed", "b=1"))

	g.kill(0, 1, 2)
	_, err := Recover(t.Context(), g.opts[1].Dir, &RecoverOptions{Plain: true})
	require.NoError(t, err)
	g.opts[1].Store.Compaction = rocketstore.Compaction{}
	g.plain(1, g.hasKeys("K", "b=2 c=1 d=1"))
	units := fileContent(t, filepath.Join(g.opts[1].Dir, recovery.QueueDir, "Trimmed/0", mappedfile.SegmentName(0)))
	require.EqualValues(t, end, len(bytes.TrimRight(units, "\x00"))/consumequeue.UnitSize+1, "RocketMQ continues at the end of this file")
}

// compactedRecords lists the messages of a store's compacted topics.
func (g *group) compactedRecords(s *rocketstore.Store) (list []string) {
	for of := range (*assembly.Store)(s).Compactor().Ends() {
		for r, err := range s.Messages(of.Topic(), of.ID(), 0) {
			require.NoError(g, err)
			list = append(list, fmt.Sprint(r.QueueID, r.QueueOffset, r.BodyCRC, string(r.Properties)))
		}
	}
	return list
}

func TestAGroupSharesRocketMQsCompactionLogsAndReplacesLostOnes(t *testing.T) {
	longtest.Only(t)
	g := newGroup(t, func(_ int, o *Options) { o.Store = rocketstore.Options{} })
	g.opts[0].Dir = golden.UnpackMode(t, golden.Compacted)
	var want []string
	g.plain(0, func(s *rocketstore.Store) { want = g.compactedRecords(s) })
	require.Len(t, want, 74)
	complete := func(s *rocketstore.Store) { require.Equal(t, want, g.compactedRecords(s)) }
	g.start(0, 1, 2)
	g.awaitVoters(0, 1, 2)
	g.onAll(complete)
	require.NotEmpty(t, g.members[2].current().Compaction.Topics)

	g.kill(0, 1, 2)
	require.NoError(t, os.RemoveAll(filepath.Join(g.opts[0].Dir, compactlog.Root)))
	g.start(0)
	g.await("the wait for a copy", func() bool { return strings.Contains(g.members[0].Status().Waiting, compactor.WantedFile) })
	g.kill(0)
	require.NoError(t, os.CopyFS(filepath.Join(g.opts[0].Dir, compactor.IncomingDir, compactlog.Root), os.DirFS(filepath.Join(g.opts[1].Dir, compactlog.Root))))
	g.start(0, 1)
	g.onAll(complete)
	require.NoDirExists(t, filepath.Join(g.opts[0].Dir, compactor.IncomingDir))

	g.opts[2].Dir = filepath.Join(t.TempDir(), "backup")
	require.NoError(t, g.members[0].Store().Snapshot(t.Context(), g.opts[2].Dir))
	g.plain(2, complete)
}

func TestAFounderNeedsThePolicyOfItsCompactionFiles(t *testing.T) {
	g := newGroup(t, func(_ int, o *Options) { o.Store = rocketstore.Options{} })
	g.opts[0].Dir = golden.UnpackMode(t, golden.Compacted)
	opts, err := g.opts[0].withDefaults()
	require.NoError(t, err)
	m, table := newMember(t.Context(), opts), filepath.Join(opts.Dir, topicsFile())
	require.NoError(t, os.WriteFile(table, bytes.ReplaceAll(fileContent(t, table), []byte("COMPACTION"), []byte("DELETE")), 0o600))
	require.ErrorContains(t, m.found(), "AmberPrices/0: a group cannot begin")

	require.NoError(t, errors.Join(os.Remove(table), os.RemoveAll(table+".bak"), m.found()))
	first, err := m.savedState()
	require.NoError(t, err)
	require.Contains(t, first.Compaction.Topics, "AmberPrices", "without a table, the files decide")
}
