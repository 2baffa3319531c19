package bench_test

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
)

func openWithSmallQueues(b *testing.B, policy rocketstore.SyncPolicy) *rocketstore.Store {
	s, err := rocketstore.Open(newDir(b), &rocketstore.Options{SegmentSize: segmentSize(), QueueSegmentSize: 200_000, Sync: policy})
	require.NoError(b, err)
	b.Cleanup(func() { _ = s.Close(context.Background()) })
	b.ReportAllocs()
	return s
}

// BenchmarkWaitDurable puts a window of messages without waiting, and then waits for each. One op is one message.
func BenchmarkWaitDurable(b *testing.B) {
	onlyNamed(b)
	for policy, name := range []string{rocketstore.SyncGroup: "group", rocketstore.SyncInterval: "interval"} {
		for _, window := range []int{1, 256} {
			b.Run(fmt.Sprintf("sync=%v/window=%d", name, window), func(b *testing.B) {
				s, m := openWithSmallQueues(b, rocketstore.SyncPolicy(policy)), &message.Message{Topic: "Bench", Body: make([]byte, 128)}
				offsets := make([]int64, 0, window)
				for b.Loop() {
					res, err := s.PutLoose(b.Context(), m)
					if offsets = append(offsets, res.PhysicalOffset); len(offsets) == window {
						for _, at := range offsets {
							err = cmp.Or(err, s.WaitDurable(b.Context(), at))
						}
						offsets = offsets[:0]
					}
					if err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(s.Stats().Syncs)/float64(b.N), "syncs/op")
			})
		}
	}
}

// BenchmarkPoll has 32 messages in each queue. One op is one call, which finds all of them, or waits for one new message.
func BenchmarkPoll(b *testing.B) {
	onlyNamed(b)
	for _, queues := range []int{1, 100, 2000} {
		s, m := openWithSmallQueues(b, rocketstore.SyncInterval), &message.Message{Topic: "Bench", Body: make([]byte, 128)}
		requests := make([]rocketstore.GetRequest, queues)
		for i := range 32 * queues {
			m.QueueID = int32(i / 32)
			_, err := s.Put(b.Context(), m)
			require.NoError(b, err)
		}
		pollFrom := func(b *testing.B, offset int64) {
			for i := range requests {
				requests[i] = rocketstore.GetRequest{Topic: m.Topic, QueueID: int32(i), Offset: offset}
			}
			pollOnce(b, s, requests)
		}
		pollFrom(b, 0)
		b.Run(fmt.Sprintf("queues=%d/ready=all", queues), func(b *testing.B) {
			for b.Loop() {
				pollFrom(b, 0)
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*32*queues), "ns/message")
		})
		b.Run(fmt.Sprintf("queues=%d/ready=none", queues), func(b *testing.B) {
			for b.Loop() {
				go func() {
					if _, err := s.Put(b.Context(), m); err != nil {
						b.Error(err)
					}
				}()
				pollOnce(b, s, requests)
			}
		})
	}
}

// BenchmarkPollCursors reads and commits one message in each round.
func BenchmarkPollCursors(b *testing.B) {
	onlyNamed(b)
	for _, queues := range []int{1, 100} {
		b.Run(fmt.Sprintf("queues=%d", queues), func(b *testing.B) {
			s, m := openWithSmallQueues(b, rocketstore.SyncInterval), &message.Message{Topic: "Bench", Body: make([]byte, 128)}
			var cursors []rocketstore.Cursor
			for id := range int32(queues) {
				cursors = append(cursors, s.Cursor(m.Topic, "readers", id))
			}
			for i := range b.N {
				m.QueueID = int32(i % queues)
				_, err := s.Put(b.Context(), m)
				require.NoError(b, err)
			}
			require.NoError(b, s.Checkpoint(b.Context()))
			b.ReportAllocs()
			b.ResetTimer()
			left := b.N
			for polled, err := range s.PollCursors(b.Context(), cursors...) {
				if err == nil {
					err = polled.Cursor.Commit(polled.Record)
				}
				if err != nil {
					b.Fatal(err)
				}
				left--
				if left == 0 {
					break
				}
			}
		})
	}
}

func pollOnce(b *testing.B, s *rocketstore.Store, requests []rocketstore.GetRequest) {
	results, err := s.Poll(b.Context(), requests)
	if err != nil {
		b.Fatal(err)
	}
	for i := range results {
		results[i].Release()
	}
}
