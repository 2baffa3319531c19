package tune

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/bench/system"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

func small(t *testing.T) Config {
	p := workload.Default()
	p.Topics[0].Queues, p.Burst = 4, 10
	goal := Goal{Sync: rocketstore.SyncInterval}.withDefaults(1)
	return Config{Goal: goal, Dir: t.TempDir(), Profile: p, SegmentSize: 1 << 20, Unit: 2 * ms}
}

func openRig(t *testing.T) *rig {
	r := &rig{Config: small(t)}
	require.NoError(t, r.open(t.Context()))
	t.Cleanup(func() { require.NoError(t, r.close()) })
	return r
}

func TestEveryCandidateRunsInARealStore(t *testing.T) {
	longtest.Only(t)
	r := openRig(t)
	for g, s := range everyAdvice {
		r.Sync = g.Sync
		f, err := r.run(t.Context(), plan{setting: s, rate: 4000, fixed: 4 * ms, flatOut: ms})
		require.NoError(t, err, s)
		require.EqualValues(t, 20, f.Puts, "two bursts")
		require.Positive(t, f.peak)
	}
}

func TestEveryPassOfAConsumerReadsFromTheDisk(t *testing.T) {
	r := openRig(t)
	c, before := r.consumers[0], system.Read(r.home).Read
	segment := filepath.Join(c.dir, "commitlog", "00000000000000000000")
	require.NoError(t, system.Evict(segment))
	_, err := os.ReadFile(segment)
	require.NoError(t, err)
	if system.Read(r.home).Read == before {
		t.Skip("this system or file system cannot evict")
	}
	require.NoError(t, system.Evict(segment))
	c.ready = func() {}
	for range 3 {
		before, c.bytes, c.pace = system.Read(r.home).Read, 0, math.Inf(1)
		require.NoError(t, c.pass(t.Context()))
		require.Positive(t, c.bytes)
		require.GreaterOrEqual(t, float64(system.Read(r.home).Read-before), coldShare*float64(c.bytes))
	}
}

func TestPutsWaitForADiskThatIsFarBehind(t *testing.T) {
	r := openRig(t)
	r.maxUnsynced, r.SegmentSize = 1<<20, 8<<20
	s, err := r.openStore(t.TempDir(), rocketstore.Options{Sync: rocketstore.SyncInterval, FlushEvery: time.Hour})
	require.NoError(t, err)
	put := r.putter(t.Context(), s, false)
	for range 5000 {
		require.NoError(t, put(0))
	}
	unsynced, _ := (*assembly.Store)(s).Backlog()
	require.Less(t, unsynced, int64(3<<20))
	require.NoError(t, s.Abandon())
}

func TestAnInterruptLeavesNothing(t *testing.T) {
	longtest.Only(t)
	for _, after := range []time.Duration{0, 20 * ms} {
		ctx, cancel := context.WithCancel(t.Context())
		c := small(t)
		c.Unit, c.Progress = 20*ms, func(string) { time.AfterFunc(after, cancel) }
		_, err := Run(ctx, c)
		require.ErrorIs(t, err, context.Canceled)
		left, err := os.ReadDir(c.Dir)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

func TestConsumersAreTheGroupsThatLag(t *testing.T) {
	p := &workload.Profile{
		Topics: []workload.Topic{{Name: "a"}, {Name: "b"}},
		Groups: []workload.Group{{Topic: "a", Lag: 3}, {Topic: "a", Lag: 5000}, {Topic: "b", Lag: 9000}},
	}
	require.Equal(t, []workload.Topic{{Name: "b"}, {Name: "a"}}, lagging(p))
}
