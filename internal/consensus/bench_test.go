package consensus

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/message"
)

// BenchmarkPut stores 1 KiB on three members that share one process and one disk.
func BenchmarkPut(b *testing.B) {
	peers, stores := []string{testport.Addr(b), testport.Addr(b), testport.Addr(b)}, make(chan *rocketstore.Store, 100)
	for _, self := range peers {
		m, err := Start(b.Context(), &Options{
			Dir: b.TempDir(), Name: "bench", Self: self, Peers: peers, Store: rocketstore.Options{SegmentSize: 128 << 20},
			Lead: func(_ context.Context, t *Term) error {
				stores <- t.Store()
				return nil
			},
		})
		require.NoError(b, err)
		b.Cleanup(func() { require.NoError(b, m.Close(b.Context())) })
	}
	s, m := <-stores, &message.Message{Topic: "T", Body: make([]byte, 1024)}
	for _, senders := range []int{1, 64} {
		b.Run(fmt.Sprint("senders=", senders), func(b *testing.B) {
			b.ReportAllocs()
			var sent atomic.Int64
			var all sync.WaitGroup
			for range senders {
				all.Go(func() {
					for sent.Add(1) <= int64(b.N) && !b.Failed() {
						if _, err := s.Put(b.Context(), m); err != nil {
							b.Error(err)
						}
					}
				})
			}
			all.Wait()
		})
	}
}
