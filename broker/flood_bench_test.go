package broker_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/rocketstoretest"
)

// floodable starts a name server and a broker with the topic T, and returns the name server's address.
func floodable(b *testing.B, sync rocketstore.SyncPolicy) []string {
	b.Helper()
	o := broker.Options{Dir: b.TempDir()}
	o.Store.SegmentSize, o.Store.Sync = 256<<20, sync
	return rocketstoretest.StartWith(b, &rocketstoretest.Options{Broker: o, Topics: []string{"T"}}).NameServers()
}

// flood sends b.N messages, with 1,024 of them in flight. Their context can end, as in most programs.
func flood(b *testing.B, o producer.Options, size int) {
	b.Helper()
	o.Group, o.SendTimeout, o.MaxPending, o.PendingWait = "PG", time.Minute, 1024, time.Minute
	p, err := producer.New(&o)
	require.NoError(b, err)
	require.NoError(b, p.Start(b.Context()))
	m := &message.Message{Topic: "T", Body: make([]byte, size)}
	_, err = p.Send(b.Context(), m)
	require.NoError(b, err)
	b.ResetTimer()
	for range b.N {
		if err := p.Async(b.Context(), m, nil); err != nil {
			b.Fatal(err)
		}
	}
	require.NoError(b, p.Shutdown(b.Context()))
	require.Zero(b, p.Stats().Failed)
}

// BenchmarkFlood is an asynchronous send through our producer and broker. Without gathering, the broker gets what a Java
// client sends.
func BenchmarkFlood(b *testing.B) {
	for name, sync := range map[string]rocketstore.SyncPolicy{"interval": rocketstore.SyncInterval, "group": rocketstore.SyncGroup} {
		for _, gather := range []bool{true, false} {
			for _, size := range []int{128, 1024} {
				b.Run(fmt.Sprintf("sync=%s/gather=%t/body=%d", name, gather, size), func(b *testing.B) {
					b.ReportAllocs()
					flood(b, producer.Options{NameServers: floodable(b, sync), NoGathering: !gather}, size)
				})
			}
		}
	}
}

// BenchmarkBacklog is a message that a new group reads, with a listener that does nothing.
func BenchmarkBacklog(b *testing.B) {
	for _, size := range []int{128, 1024} {
		b.Run(fmt.Sprintf("body=%d", size), func(b *testing.B) {
			servers := floodable(b, rocketstore.SyncInterval)
			flood(b, producer.Options{NameServers: servers}, size)
			var got atomic.Int64
			all := make(chan struct{})
			b.ReportAllocs()
			b.ResetTimer()
			c, err := consumer.Start(b.Context(), &consumer.Options{
				Group: "CG", NameServers: servers, Topics: map[string]string{"T": "*"}, From: consumer.FromFirst,
				Listener: func(context.Context, *consumer.Batch) error {
					if got.Add(1) == int64(b.N) {
						close(all)
					}
					return nil
				},
			})
			require.NoError(b, err)
			<-all
			b.StopTimer()
			require.NoError(b, c.Close(b.Context()))
		})
	}
}
