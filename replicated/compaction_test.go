package replicated

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/compactor"
	"github.com/rocketstore/rocketstore/message"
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
			if require.Equal(g, values[key], string(r.Body)); ok {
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
	sizes := compactor.Of(g.members[0].Store()).Sizes()
	g.onAll(func(s *rocketstore.Store) { require.Equal(t, sizes, compactor.Of(s).Sizes()) })
	g.onAll(g.hasKeys("K", "a=1 b=2"))

	g.kill(0, 1, 2)
	require.NoError(t, os.WriteFile(filepath.Join(g.opts[0].Dir, topicsFile()), []byte(`{"topicConfigTable":{"T":{"topicName":"T"}}}`), 0o600))
	require.NoError(t, os.Remove(filepath.Join(g.opts[1].Dir, topicsFile())))
	g.harmFile(filepath.Join(g.opts[1].Dir, policyFile), 20, 1, flipBits)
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
