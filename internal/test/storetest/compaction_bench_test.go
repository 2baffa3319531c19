package storetest

import (
	"context"
	"flag"
	"runtime"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/sys/invariant"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
)

var compactedKeys = flag.Int("compaction.keys", 30_000, "keys of TestARoundOverManyKeysNeedsLittleMemory and BenchmarkCompacted")

func putKey(s *rocketstore.Store, key int, value string) error {
	_, err := s.Put(context.Background(), &message.Message{Topic: "Prices", Body: []byte(value), Properties: message.Properties("KEYS\x01" + strconv.Itoa(key))})
	return err
}

// manyKeys returns a store on the disk in which every tenth key has a second value.
func manyKeys(tb testing.TB, indexed bool) *rocketstore.Store {
	s, err := rocketstore.Open(tb.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 64 << 20, Sparse: true, NoIndex: !indexed})
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, s.Close(context.Background())) })
	require.NoError(tb, s.SetCompacted("Prices"))
	for _, step := range []int{1, 10} {
		for key := 0; key < *compactedKeys && err == nil; key += step {
			err = putKey(s, key, strconv.Itoa(step))
		}
	}
	require.NoError(tb, err)
	return s
}

func TestARoundOverManyKeysNeedsLittleMemory(t *testing.T) {
	longtest.Only(t)
	s, ctx, keys := manyKeys(t, false), t.Context(), *compactedKeys
	require.NoError(t, s.Checkpoint(ctx))
	memory := func() int64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.Sys - m.HeapReleased)
	}
	debug.FreeOSMemory()
	before, peak, puts, began := memory(), int64(0), 0, time.Now()
	var slowest time.Duration
	done := make(chan error, 1)
	go func() { done <- s.Compact(ctx, "Prices") }()
	for ; len(done) == 0; time.Sleep(5 * time.Millisecond) {
		for range 500 {
			at := time.Now()
			require.NoError(t, putKey(s, keys+puts, "1"))
			puts, slowest = puts+1, max(slowest, time.Since(at))
		}
		peak = max(peak, memory())
	}
	require.NoError(t, <-done)
	t.Logf("%d keys: %v, at most %d MiB in the process; %d puts meanwhile, the slowest took %v", keys, time.Since(began), peak>>20, puts, slowest)
	require.Less(t, peak-before, int64(256<<20))

	n := 0
	for _, err := range s.Messages("Prices", 0, 0) {
		require.NoError(t, err)
		n++
	}
	require.Equal(t, keys+puts, n)
	for key := 0; key < keys; key += 101 {
		r, ok, err := s.Last(ctx, "Prices", 0, strconv.Itoa(key))
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, key%10 == 0, string(r.Body) == "10")
	}
}

func TestPutsAndGetsOfACompactedTopicAllocateNothing(t *testing.T) {
	p, ctx := newPrices(t, func(o *rocketstore.Options) { // a new file allocates
		o.SegmentSize, o.QueueSegmentSize, o.Compaction.QueueSegmentSize, o.NoIndex = 1<<20, 200_000, 200_000, true
	}), t.Context()
	p.update(10)
	p.compact()
	m := msg("Prices", 0, "x", "tag", "key")
	allocs := allocsOf(func() {
		_, err := p.Put(ctx, m)
		require.NoError(t, err)
		res, err := p.Get(ctx, rocketstore.GetRequest{Topic: "Prices", Max: 10})
		require.NoError(t, err)
		res.Release()
	})
	require.True(t, allocs == 0 || invariant.Enabled, allocs)
}

func BenchmarkCompacted(b *testing.B) {
	s, ctx := manyKeys(b, false), b.Context()
	require.NoError(b, s.Compact(ctx, "Prices"))
	b.Run("Last", func(b *testing.B) {
		b.ReportAllocs()
		for key := 0; b.Loop(); key = (key + 7919) % *compactedKeys {
			if _, ok, err := s.Last(ctx, "Prices", 0, strconv.Itoa(key)); !ok {
				b.Fatal(key, err)
			}
		}
	})
	b.Run("Get32", func(b *testing.B) {
		b.ReportAllocs()
		for req := (rocketstore.GetRequest{Topic: "Prices"}); b.Loop(); {
			res, err := s.Get(ctx, req)
			req.Offset = res.Next % res.Max
			if err != nil {
				b.Fatal(err)
			}
			res.Release()
		}
	})
	b.Run("Messages", func(b *testing.B) {
		for n := 0; n < b.N; {
			for _, err := range s.Messages("Prices", 0, 0) {
				n++
				if err != nil || n == b.N {
					require.NoError(b, err)
					break
				}
			}
		}
	})
	b.Run("PutAndCopy", func(b *testing.B) {
		b.ReportAllocs()
		m := msg("Prices", 0, "x", "tag", "key")
		for range b.N {
			if _, err := s.Put(ctx, m); err != nil {
				b.Fatal(err)
			}
		}
		require.NoError(b, s.Checkpoint(ctx))
	})
}

func BenchmarkCompactedQuery(b *testing.B) {
	s, ctx := manyKeys(b, true), b.Context()
	require.NoError(b, s.Compact(ctx, "Prices"))
	for key := 0; b.Loop(); key = (key + 7919) % *compactedKeys {
		for _, err := range s.Query(ctx, rocketstore.QueryRequest{Topic: "Prices", Key: strconv.Itoa(key)}) {
			require.NoError(b, err)
		}
	}
}
