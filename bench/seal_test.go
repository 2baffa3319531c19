package bench_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench"
)

// BenchmarkSeal reports the rates with seals as shares of those without, for bodies of 128 bytes and puts that do not wait for the disk.
// The two take turns, and each share is the median of the rounds.
func BenchmarkSeal(b *testing.B) {
	onlyNamed(b)
	var puts, gets, copies []float64
	for b.Loop() {
		with, without := timeSmallMessages(b, false), timeSmallMessages(b, true)
		puts, gets, copies = append(puts, without.put/with.put), append(gets, without.get/with.get), append(copies, without.copied/with.copied)
	}
	for name, shares := range map[string][]float64{"put-share": puts, "get-share": gets, "messages-share": copies} {
		slices.Sort(shares)
		b.ReportMetric(shares[len(shares)/2], name)
	}
}

// smallTimes are nanoseconds for one message.
type smallTimes struct{ put, get, copied float64 }

func timeSmallMessages(b *testing.B, noSeal bool) (times smallTimes) {
	const messages = 500_000
	s, err := rocketstore.Open(newDir(b), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: segmentSize(), NoSeal: noSeal})
	require.NoError(b, err)
	defer func() { require.NoError(b, s.Abandon()) }()
	ctx, m := context.Background(), (&bench.Workload{Body: 128}).Message(0)
	each := func(work func()) float64 {
		began := time.Now()
		work()
		return float64(time.Since(began)) / messages
	}
	times.put = each(func() {
		for range messages {
			if _, err := s.Put(ctx, m); err != nil {
				b.Fatal(err)
			}
		}
	})
	require.NoError(b, s.Checkpoint(ctx))
	times.get = each(func() {
		for at := int64(0); at < messages; {
			res, err := s.Get(ctx, rocketstore.GetRequest{Topic: m.Topic, QueueID: m.QueueID, Offset: at})
			if err != nil || len(res.Records) == 0 {
				b.Fatal(at, err)
			}
			at += int64(len(res.Records))
			res.Release()
		}
	})
	times.copied = each(func() {
		for _, err := range s.Messages(m.Topic, m.QueueID, 0) {
			if err != nil {
				b.Fatal(err)
			}
		}
	})
	return times
}
