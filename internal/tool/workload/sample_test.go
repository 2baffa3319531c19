package workload

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func mixed() *Profile {
	return &Profile{
		Rate: 500, Burst: 10,
		Topics: []Topic{{"SecretA", 75, 6, []Size{{100, 90}, {3000, 10}}, 1.5, 80}, {"SecretB", 25, 2, []Size{{0, 100}}, 0, 0}},
		Groups: []Group{{"SecretG", "SecretA", 600}, {"SecretH", "SecretB", 0}},
	}
}

// runningStore returns an open store with n messages of a profile.
func runningStore(t *testing.T, p *Profile, n int) (*rocketstore.Store, string) {
	t.Helper()
	var now atomic.Int64
	now.Store(time.Now().UnixNano())
	dir := golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: 1 << 20, QueueSegmentSize: 6000, NoIndex: true, Now: func() int64 { return now.Load() / 1e6 },
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Abandon()) })
	source, ends := p.Source(1), map[string]map[int32]int64{}
	for _, topic := range p.Topics {
		ends[topic.Name] = map[int32]int64{}
	}
	for range n {
		m := source.Next()
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
		ends[m.Topic][m.QueueID]++
		now.Add(int64(source.Gap(p.Rate)))
	}
	for _, g := range p.Groups {
		for id, end := range ends[g.Topic] {
			s.SetConsumerOffset(g.Topic, g.Name, id, end-g.Lag/int64(len(ends[g.Topic])))
		}
	}
	_, end := s.Bounds()
	require.NoError(t, errors.Join(s.WaitDispatched(t.Context(), end), s.SaveConsumerOffsets(), s.Checkpoint(t.Context())))
	return s, dir
}

// sampleDir samples a store and checks that the profile survives its file.
func sampleDir(t *testing.T, dir string, window int64) (*Profile, string) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	p, notes, err := sample(t.Context(), d, window)
	require.NoError(t, err)
	again, err := parse(string(p.text()))
	require.NoError(t, err)
	require.Equal(t, p, again)
	return p, strings.Join(notes, "\n")
}

func TestAProfileSurvivesAStore(t *testing.T) {
	want := mixed()
	_, dir := runningStore(t, want, 10_000)
	for _, window := range []int64{windowBytes, 64 << 10} {
		got, notes := sampleDir(t, dir, window)
		require.Equal(t, window == windowBytes, strings.Contains(notes, "100 %"), notes)
		require.NotContains(t, notes, "\n")
		require.InEpsilon(t, want.Rate, got.Rate, 0.1)
		require.InDelta(t, want.Burst, got.Burst, 1)
		require.Equal(t, []Group{{"g1", "t1", 600}, {"g2", "t2", 0}}, got.Groups)
		for i, w := range want.Topics {
			g := got.Topics[i]
			require.Equal(t, []int{w.Queues, w.Properties, len(w.Bodies)}, []int{g.Queues, g.Properties, len(g.Bodies)})
			require.InDelta(t, w.Share, g.Share, 2)
			require.InDelta(t, w.Keys, g.Keys, 0.05)
			for j, size := range w.Bodies {
				require.Equal(t, size.Bytes, g.Bodies[j].Bytes)
				require.InDelta(t, size.Share, g.Bodies[j].Share, 2)
			}
		}
	}
}

func TestLagLeavesOutTrimmedAndDeletedMessages(t *testing.T) {
	p := mixed()
	p.Groups[0].Lag = 3600
	s, dir := runningStore(t, p, 5000)
	require.NoError(t, s.Trim(t.Context(), "SecretA", 0, 500))
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.Remove(filepath.Join(dir, "commitlog", "00000000000000000000")))
	whole, _ := sampleDir(t, dir, windowBytes)
	sparse, _ := sampleDir(t, dir, 256)
	require.InDelta(t, 1790, whole.Groups[0].Lag, 80)
	require.Equal(t, whole.Groups[0], sparse.Groups[0])
}

func TestDamageIsSkippedAndReported(t *testing.T) {
	s, dir := runningStore(t, mixed(), 5000)
	require.NoError(t, s.Abandon())
	for name, at := range map[string]int64{"commitlog/00000000000000000000": 100, "config/consumerOffset.json": 0, "config/consumerOffset.json.bak": 0} {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE, 0o600)
		require.NoError(t, err)
		_, err = f.WriteAt(bytes.Repeat([]byte("Secret"), 2000), at)
		require.NoError(t, errors.Join(err, f.Close()))
	}
	for _, window := range []int64{windowBytes, 32 << 10} {
		p, notes := sampleDir(t, dir, window)
		require.InDelta(t, 75, p.Topics[0].Share, 3)
		require.Contains(t, notes, "groups may be missing")
		require.Contains(t, notes, "skipped damaged")
		require.NotContains(t, notes, "Secret")
	}
}

func TestManyTopicsAndGroupsGiveASmallFile(t *testing.T) {
	p := &Profile{Rate: 1, Burst: 1}
	for i := range 20 {
		name := fmt.Sprint("Secret", i)
		p.Topics, p.Groups = append(p.Topics, Topic{name, 1, 1, []Size{{1, 1}}, 0, 0}), append(p.Groups, Group{name, name, 1})
	}
	_, dir := runningStore(t, p, 400)
	got, notes := sampleDir(t, dir, windowBytes)
	require.Contains(t, got.String(), "topics 16, queues 20, groups 16")
	require.Contains(t, notes, "5 smallest topics")
	require.NotContains(t, notes+string(got.text()), "Secret")
}

func TestAnEmptyStoreIsRefused(t *testing.T) {
	_, dir := runningStore(t, mixed(), 0)
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	_, _, err = Sample(t.Context(), d)
	require.ErrorContains(t, err, "no intact messages")
}

func TestSteadyTrafficWithARestartHasNoBursts(t *testing.T) {
	for _, rate := range []int64{1, 700, 100_000} {
		var a arrivals
		for i := range int64(10_000) {
			a.add(i*1000/rate + i/5000*600_000)
		}
		require.Equal(t, 1, a.burst(), rate)
	}
}

func TestNextAllocatesNothing(t *testing.T) {
	s := mixed().Source(1)
	require.Zero(t, testing.AllocsPerRun(10, func() {
		for range 100 {
			s.Next()
		}
	}))
}

func BenchmarkNext(b *testing.B) {
	s := mixed().Source(1)
	b.ReportAllocs()
	for b.Loop() {
		s.Next()
	}
}
