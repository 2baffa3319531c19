package bench_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

// BenchmarkBatch stores 64 messages for four queues as a batch and as single puts, in turns. batch/puts is the ratio of the times.
func BenchmarkBatch(b *testing.B) {
	onlyNamed(b)
	for _, size := range []int{128, 1024} {
		for _, extras := range []bool{false, true} {
			b.Run(fmt.Sprintf("body=%d/offset+id=%v", size, extras), func(b *testing.B) { compareBatch(b, size, extras) })
		}
	}
}

func compareBatch(b *testing.B, size int, extras bool) {
	const messages, turn = 64, 37
	s, err := rocketstore.Open(b.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 256 << 20, IndexSlots: 1000, IndexEntries: 1000})
	require.NoError(b, err)
	b.Cleanup(func() { _ = s.Close(context.Background()) })
	ctx, m, n := b.Context(), &message.Message{Topic: "Bench", Body: make([]byte, size)}, int64(0)
	single := func() {
		for i := int32(0); i < messages && err == nil; i++ {
			m.QueueID = i % 4
			_, err = s.Put(ctx, m)
		}
	}
	together := func() {
		batch := s.NewBatch()
		for i := range int32(messages) {
			m.QueueID = i % 4
			batch.Put(m)
		}
		n++
		if extras {
			batch.SetOffset("In", "group", 0, n)
			batch.IfNew(strconv.FormatInt(n, 10))
		}
		_, err = batch.Commit(ctx)
	}
	var took [2]time.Duration
	for b.Loop() {
		for way, store := range []func(){single, together} {
			began := time.Now()
			for i := 0; i < turn && err == nil; i++ {
				store()
			}
			took[way] += time.Since(began)
		}
		require.NoError(b, err)
	}
	b.ReportMetric(float64(took[1])/float64(n*messages), "ns/message")
	b.ReportMetric(float64(took[1])/float64(took[0]), "batch/puts")
}
