package peers_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const workers, bodySize = 16, 1024

// Each system has b.N messages in its files before the time starts. Workers receive them and acknowledge each one. The
// time ends when the system has processed all acknowledgements. Neither system syncs for an acknowledgement.
func BenchmarkWorkQueue(b *testing.B) {
	for _, batch := range []int{1, 32} {
		b.Run(fmt.Sprint("rocketstore/batch=", batch), func(b *testing.B) { drainOurs(b, batch) })
	}
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy} {
		for _, batch := range []int{32, 500} {
			for _, link := range []string{"pipe", "tcp"} {
				b.Run(fmt.Sprintf("nats/%v/%s/batch=%d", retention, link, batch), func(b *testing.B) { drainNATS(b, retention, link, batch) })
			}
		}
	}
}

// measure runs the workers until they have called done b.N times, and then calls finish.
func measure(b *testing.B, work func(ctx context.Context, done func(body []byte, err error)), finish func()) {
	complete := errors.New("all jobs are done")
	ctx, stop := context.WithCancelCause(b.Context())
	defer stop(nil)
	var bytes atomic.Int64
	done := func(body []byte, err error) {
		if err != nil {
			stop(err)
		} else if bytes.Add(int64(len(body))) == int64(b.N)*bodySize {
			stop(complete)
		}
	}
	b.ResetTimer()
	var running sync.WaitGroup
	for range workers {
		running.Go(func() { work(ctx, done) })
	}
	running.Wait()
	require.ErrorIs(b, context.Cause(ctx), complete)
	finish()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
}

func drainOurs(b *testing.B, batch int) {
	store, err := rocketstore.Open(b.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 64 << 20})
	require.NoError(b, err)
	defer func() { require.NoError(b, store.Close(b.Context())) }()
	m := &message.Message{Topic: "Jobs", Body: make([]byte, bodySize)}
	for range b.N {
		_, err := store.Put(b.Context(), m)
		require.NoError(b, err)
	}
	require.NoError(b, store.Checkpoint(b.Context()))
	_, filled := store.Bounds()
	q, err := workqueue.Open(store, "Jobs", "workers", nil)
	require.NoError(b, err)
	measure(b, func(ctx context.Context, done func([]byte, error)) {
		for ctx.Err() == nil {
			jobs, err := q.Receive(ctx, batch)
			if err != nil {
				done(nil, err)
			}
			for _, job := range jobs {
				done(job.Message.Body, job.Ack(ctx))
			}
		}
	}, func() {}) // Ack returns when it is processed
	require.NoError(b, q.Close(b.Context()))
	records := 0
	for _, err := range (*assembly.Store)(store).Records(filled) {
		require.NoError(b, err)
		records++
	}
	b.ReportMetric(float64(records)/float64(b.N), "records/job")
}

// connectNATS starts a server in this process. The link to it is a pipe in memory, or TCP on the loopback address.
func connectNATS(b *testing.B, link string) jetstream.JetStream {
	s, err := server.NewServer(&server.Options{
		JetStream: true, StoreDir: b.TempDir(), NoLog: true, NoSigs: true, DontListen: link == "pipe", Host: "127.0.0.1", Port: server.RANDOM_PORT,
	})
	require.NoError(b, err)
	s.Start()
	b.Cleanup(func() {
		s.Shutdown()
		s.WaitForShutdown()
	})
	require.True(b, s.ReadyForConnections(time.Minute))
	url, options := "", []nats.Option{nats.InProcessServer(s)}
	if link == "tcp" {
		url, options = s.ClientURL(), nil
	}
	conn, err := nats.Connect(url, options...)
	require.NoError(b, err)
	b.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	require.NoError(b, err)
	return js
}

// drainNATS lets each worker fetch ahead, sets no limit on open jobs, and does not wait for the answer to an acknowledgement.
func drainNATS(b *testing.B, retention jetstream.RetentionPolicy, link string, batch int) {
	js := connectNATS(b, link)
	stream, err := js.CreateStream(b.Context(), jetstream.StreamConfig{Name: "jobs", Storage: jetstream.FileStorage, Retention: retention})
	require.NoError(b, err)
	body := make([]byte, bodySize)
	for range b.N {
		_, err := js.PublishAsync("jobs", body, jetstream.WithStallWait(time.Minute))
		require.NoError(b, err)
	}
	<-js.PublishAsyncComplete()
	c, err := stream.CreateConsumer(b.Context(), jetstream.ConsumerConfig{
		Durable: "workers", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: -1, AckWait: time.Hour,
	})
	require.NoError(b, err)
	require.EqualValues(b, b.N, c.CachedInfo().NumPending)
	measure(b, func(ctx context.Context, done func([]byte, error)) {
		consuming, err := c.Consume(func(m jetstream.Msg) { done(m.Data(), m.Ack()) }, jetstream.PullMaxMessages(batch))
		if err != nil {
			done(nil, err)
			return
		}
		<-ctx.Done()
		consuming.Stop()
	}, func() {
		for ; ; time.Sleep(time.Millisecond) {
			info, err := c.Info(b.Context())
			require.NoError(b, err)
			if info.NumAckPending == 0 {
				return
			}
		}
	})
}
