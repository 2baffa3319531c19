package workqueue_test

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func (r *rig) putLevels(levels ...int32) {
	for _, level := range levels {
		m := &message.Message{Topic: topic, Body: []byte(strconv.Itoa(int(level)))}
		m.SetPriority(level)
		r.send(m)
	}
}

func TestTheHighestPriorityComesFirstAndRetriesLast(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Priority = true
		r.start()
		r.putLevels(1, 0, 1, 2)
		r.ok(r.expect("2", 1).Retry(r.ctx, 0))
		r.putLevels(9)
		job := r.expect("9", 1)
		require.EqualValues(r, 9, job.Message.Priority())
		r.ok(job.Ack(r.ctx))
		r.restart()
		require.Equal(r, []string{"1", "1", "0", "2"}, r.drain())
		_, err := workqueue.Open(r.store, topic, "other", &workqueue.Options{Priority: true, Ordered: true})
		require.ErrorContains(r, err, "exclude each other")
	})
}

func TestAQueueOpensWithTheFactorThatWasSavedLast(t *testing.T) {
	bubble(t, func(r *rig) {
		r.rules.Priority = true
		r.start()
		r.putLevels(slices.Repeat([]int32{0, 1}, 40)...)
		synctest.Wait() // for dispatch
		var groups config.SubscriptionGroups
		fair := config.NewGroup("fair")
		fair.Attributes.Set("priority.factor", "0")
		groups.Table.Set("fair", fair)
		r.ok(r.store.SaveTable(&groups))
		for name, inTurn := range map[string]bool{"fair": true, "unlisted": false} {
			r.openQueue(topic, name)
			var levels []int32
			for range 40 {
				jobs, err := r.queue.Receive(r.ctx, 1)
				r.ok(err)
				levels = append(levels, jobs[0].Message.Priority())
			}
			require.Equal(r, inTurn, slices.Contains(levels, 0), name)
		}
	})
}

func TestAPriorityTopicOfRocketMQNeedsNoOption(t *testing.T) {
	store, err := rocketstore.Open(golden.UnpackNewest(t, "default"), nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	q, err := workqueue.Open(store, "Urgent", "new", nil)
	require.NoError(t, err)
	var levels []int32
	for range 8 {
		jobs, err := q.Receive(t.Context(), 1)
		require.NoError(t, err)
		levels = append(levels, jobs[0].Message.Priority())
	}
	require.Equal(t, []int32{3, 3, 2, 2, 1, 1, 0, 0}, levels)
}

func TestRetriesInSeparateQueuesComeOnce(t *testing.T) {
	bubble(t, func(r *rig) {
		r.options.HoldDelayed = true
		r.openStore()
		r.put(0, "done")
		r.store.SetConsumerOffset(topic, group, 0, 1)
		for i, body := range []string{"read", "a", "b", "c"} {
			r.send(&message.Message{Topic: retryTopic, QueueID: int32(1 + i/2), Body: []byte(body), ReconsumeTimes: 1, Properties: "1ST_POP_TIME\x011"})
		}
		r.store.SetConsumerOffset(retryTopic, group, 1, 1) // a kill has lost that of queue 2
		r.expireAll()
		r.status(0, 0, 3, 0)
		r.options.HoldDelayed = false
		r.restart()
		time.Sleep(100 * time.Millisecond)
		r.kill()
		r.ok(r.expect("a", 2).Ack(r.ctx))
		require.Equal(r, []string{"b", "c"}, r.drain())
		require.Zero(r, r.expire().Kept.Jobs)
		r.finished()
	})
}

func BenchmarkPriority(b *testing.B) {
	for _, on := range []bool{false, true} {
		b.Run("priority="+strconv.FormatBool(on), func(b *testing.B) {
			store, err := rocketstore.Open("", &rocketstore.Options{FS: memfs.New(), SegmentSize: 8 << 20, NoIndex: true})
			require.NoError(b, err)
			defer func() { require.NoError(b, store.Close(b.Context())) }()
			for i := range b.N {
				_, err = store.Put(b.Context(), &message.Message{Topic: topic, QueueID: int32(i % 8), Body: []byte("x")})
				require.NoError(b, err)
			}
			q, err := workqueue.Open(store, topic, group, &workqueue.Options{Priority: on})
			require.NoError(b, err)
			b.ReportAllocs()
			b.ResetTimer()
			for range b.N {
				jobs, err := q.Receive(b.Context(), 1)
				if err != nil || jobs[0].Ack(b.Context()) != nil {
					b.Fatal("the job has failed", err)
				}
			}
		})
	}
}
