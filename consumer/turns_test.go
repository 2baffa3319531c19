package consumer_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumer"
	"github.com/rocketstore/rocketstore/message"
)

// fillQueue sends messages PREFIX0, PREFIX1, … to one queue of topic T on broker a.
func (w *world) fillQueue(queue int32, prefix string, n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, prefix+strconv.Itoa(i))
		w.send("a", "T", queue, "", bodies[i])
	}
	settle(0)
	return bodies
}

func TestBlockedListenersHoldBackNoMessageFromAnIdleWorker(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		want := w.fillQueue(0, "m", 100)
		proceed := make(chan struct{})
		s := &seen{fail: func(m *message.Received) error {
			if slices.Contains([]int64{0, 7, 8}, m.QueueOffset) {
				<-proceed
			}
			return nil
		}}
		o := w.options("one", s, "T")
		o.Workers = 4
		c := w.consume(o)
		settle(time.Second)
		got, cached := s.bodies(), c.Stats().Cached
		close(proceed)
		require.ElementsMatch(t, want, got)
		require.Equal(t, 3, cached)
	})
}

func TestASlowBacklogDoesNotDelayAnotherQueue(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		want := w.fillQueue(0, "m", 100)
		s := &seen{fail: func(*message.Received) error {
			time.Sleep(time.Second)
			return nil
		}}
		o := w.options("one", s, "T")
		o.Workers = 1
		w.consume(o)
		settle(10500 * time.Millisecond)
		before := s.count()
		w.send("a", "T", 1, "", "other")
		settle(100 * time.Second)
		got := s.bodies()
		at := slices.Index(got, "other")
		require.Contains(t, []int{before, before + 1}, at)
		require.Equal(t, want, slices.Delete(got, at, at+1))
	})
}

func TestQueuesShareTheirMemoryBehindASlowListener(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		const queues, each, limit, onePull = 4, 60, 8 << 20, 1 << 20
		w.send("a", "T", 0, "", "creates the topic")
		settle(0)
		proceed := make(chan struct{})
		s := &seen{fail: func(*message.Received) error {
			<-proceed
			return nil
		}}
		o := w.options("one", s, "T")
		o.Workers, o.MaxCachedBytes = 2, limit
		c := w.consume(o)
		settle(time.Second)
		require.Equal(t, queues+1, c.Stats().Queues, "with that of retries")
		for i := range int32(queues * each) {
			w.send("a", "T", i%queues, "", strings.Repeat("x", 100_000))
		}
		settle(5 * time.Second)
		cached := c.Stats().CachedBytes
		close(proceed)
		require.LessOrEqual(t, cached, int64(limit+queues*onePull))
		settle(5 * time.Second)
		require.Equal(t, 1+queues*each, s.count())
	})
}

func TestLaterPullsChangeNothingThatAListenerHasKept(t *testing.T) {
	inWorld(t, []string{"a"}, func(t *testing.T, w *world) {
		want := w.fillQueue(0, strings.Repeat("x", 3000), 128) // a response exceeds the connection's buffer
		kept := make(chan *consumer.Batch, len(want))
		o := w.options("one", nil, "T")
		o.Workers, o.PullBatch = 1, 32
		o.Listener = func(_ context.Context, b *consumer.Batch) error {
			_ = append(b.Messages[0].Body, "overrun"...)
			kept <- b
			return nil
		}
		w.consume(o)
		settle(time.Second)
		require.Len(t, kept, len(want))
		for _, body := range want {
			require.Equal(t, body, string((<-kept).Messages[0].Body))
		}
	})
}
