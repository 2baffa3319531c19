package storetest

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// putTimers puts timed messages of a size.
func (d *depot) putTimers(topic string, n, size int, after time.Duration) {
	for range n {
		m := &message.Message{Topic: topic, Body: make([]byte, size)}
		m.SetDeliverAt(time.Now().Add(after))
		d.put(m)
	}
}

// putDelayed puts delayed messages of 4000 bytes.
func (d *depot) putDelayed(topic string, n, level int) {
	for range n {
		m := &message.Message{Topic: topic, Body: make([]byte, 4000)}
		m.SetDelayLevel(level)
		d.put(m)
	}
}

func TestLaterDeliveriesLeaveRoomForTheOldestSegment(t *testing.T) {
	forEachHolder(t, noRules, func(d *depot, c holder) {
		d.putTimers("Later", 60, 4000, time.Second)
		d.putDelayed("Later", 60, 1) // its level is served first
		d.fillDisk()
		time.Sleep(5 * time.Second)
		d.disk.Limit(d.disk.Used())
		require.Less(d, len(d.arrived("Later")), 120, "they have spent their share")

		hasShare := c.name == "delay" || c.counted.Transactions > 0
		if hasShare {
			c.settle(d)
		}
		done := d.expire(rocketstore.ExpireOptions{Files: 5})
		require.EqualValues(d, 5*depotSegment, done.LogStart) // with that room, the store goes on by itself
		if !hasShare {
			d.disk.Limit(0)
			c.settle(d)
		}
	})
}

func TestDeliveriesToNewQueuesLeaveRoomForARemoval(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.fill(6)
		for i := range 100 { // each takes little of the log, and a block for its queue
			d.putTimers("T"+strconv.Itoa(i), 1, 0, time.Second+time.Duration(i)*10*time.Millisecond)
		}
		d.fill(1)
		d.disk.Limit(d.disk.Used())
		time.Sleep(5 * time.Second)
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		time.Sleep(5 * time.Second)
		require.Positive(d, d.start())
	})
}

func TestAFullDiskMovesManyTimersOutOfAnEmptiedSegment(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.putTimers("T", 50, 0, time.Hour)
		d.fill(6)
		d.fillDisk()
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		time.Sleep(5 * time.Second)
		require.NoError(d, d.tryPut())
		require.EqualValues(d, 50, d.Stats().Timers)
	})
}

func TestHealthNamesPendingWorkInAnEmptiedSegment(t *testing.T) {
	inDepot(t, forbidKept, func(d *depot) {
		holders()[0].leavePending(d)
		d.fill(3)
		d.fillDisk()
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		d.fillDisk()
		time.Sleep(5 * time.Second)
		require.ErrorContains(d, d.Err(), "delayed or timed messages: 1")
	})
}

// Time would never pass in this test if retention tried again without a pause.
func TestRetentionRestsAfterACopyThatFindsNoRoom(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.SegmentSize, o.Sparse = 8<<20, true }, func(d *depot) {
		d.putTimers("T", 1, 3<<20, time.Hour)
		for range 2 {
			d.put(&message.Message{Topic: "Busy", Body: make([]byte, 3<<20)})
		}
		d.fillDisk()
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		time.Sleep(5 * time.Second)
		synctest.Wait() // a round of retention starts at this instant, and lends the reserve's blocks
		require.Zero(d, d.start())
		for _, text := range []string{"delayed or timed messages: 1", "reserve of", "expire --force"} {
			require.ErrorContains(d, d.Err(), text)
		}

		d.disk.Limit(d.disk.Used() + 4<<20)
		d.expire(rocketstore.ExpireOptions{})
		require.Positive(d, d.start())
	})
}

func TestHealthStillReportsAFullDiskAfterADelivery(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.fill(1) // a young log would need no whole segment
		d.putTimers("T", 1, 0, time.Second)
		d.put(&message.Message{Topic: "T"})
		require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.Put(&message.Message{Topic: "T"}) }))
		d.fillDisk()
		d.disk.Limit(d.disk.Used() + 40<<10) // enough for the delivery, but not for a segment
		time.Sleep(5 * time.Second)
		require.Len(d, d.arrived("T"), 3)
		require.ErrorIs(d, d.Err(), rocketstore.ErrDiskFull)
	})
}

func TestDropQueueWorksOnAFullDisk(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.put(&message.Message{Topic: "T"})
		for i := range 1000 { // their file is larger than one piece of the reserve
			d.SetConsumerOffset("T", "group"+strconv.Itoa(i), 0, 1)
		}
		d.fillDisk()
		require.NoError(d, d.Checkpoint(d.Context()))
		d.disk.Limit(d.disk.Used())
		_, end := d.Bounds()
		require.NoError(d, (*assembly.Store)(d.Store).DropQueue(d.Context(), "T", 0, end))
		require.Empty(d, d.arrived("T"))
	})
}

func TestAnOrderedWorkQueueClosesOnAFullDisk(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.put(&message.Message{Topic: "Jobs"})
		q, err := workqueue.Open(d.Store, "Jobs", "g", &workqueue.Options{Ordered: true})
		require.NoError(d, err)
		jobs, err := q.Receive(d.Context(), 1)
		require.NoError(d, err)
		require.NoError(d, jobs[0].Retry(d.Context(), time.Hour))
		d.fillDisk()
		require.NoError(d, q.Close(d.Context()))
	})
}

func TestCopiesOfACompactedTopicLeaveRoomForARemoval(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		require.NoError(d, d.SetCompacted("T"))
		d.fill(6)
		for i := range 100 {
			d.put(msg("T", 0, strings.Repeat("x", 4000), "tag", strconv.Itoa(i)))
		}
		d.fillDisk()
		require.ErrorIs(d, d.Checkpoint(d.Context()), rocketstore.ErrDiskFull)
		require.NoError(d, d.DeleteTopic(d.Context(), "Busy"))
		time.Sleep(5 * time.Second)
		require.Positive(d, d.start())
		require.Len(d, d.arrived("T"), 100)
	})
}

func TestDelayedMessagesArriveAfterAFullDiskAndAClockSetBack(t *testing.T) {
	var back atomic.Int64
	inDepot(t, func(o *rocketstore.Options) { o.Now = func() int64 { return time.Now().UnixMilli() - back.Load() } }, func(d *depot) {
		d.fill(1)
		d.putDelayed("T", 60, 1)
		d.fillDisk()
		time.Sleep(2 * time.Second)
		require.Less(d, len(d.arrived("T")), 60)
		back.Store(time.Hour.Milliseconds())
		d.disk.Limit(0)
		time.Sleep(time.Minute)
		require.Len(d, d.arrived("T"), 60)
	})
}

func TestAFullDiskRemovesTheFilesOfIdleQueuesAtOnce(t *testing.T) {
	inDepot(t, noRules, func(d *depot) {
		d.put(&message.Message{Topic: "T"})
		require.NoError(d, d.Trim(d.Context(), "T", 0, 1))
		d.fill(3)
		d.fillDisk()
		require.NoError(d, d.Trim(d.Context(), "Busy", 0, 40))
		time.Sleep(5 * time.Second)
		files, _ := d.disk.ReadDir("consumequeue/T/0") // the folder may be gone too
		require.Empty(d, files)
	})
}

func TestMaxDiskRollsAgainSoonWhilePutsAreRefused(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.Retention.MaxDisk = 1 << 20 }, func(d *depot) {
		var err error
		for i := 0; err == nil; i++ {
			m := &message.Message{Topic: "Gone", Body: make([]byte, 4000)}
			if i%8 == 0 { // some stay in each segment
				m.Topic = "T"
			}
			m.SetDeliverAt(time.Now().Add(time.Hour))
			_, err = d.Put(d.Context(), m)
		}
		require.ErrorIs(d, err, rocketstore.ErrDiskFull)
		time.Sleep(time.Second)
		require.NoError(d, d.DeleteTopic(d.Context(), "Gone"))
		time.Sleep(time.Minute)
		require.NoError(d, d.tryPut())
	})
}

func TestACompactedTopicCanBeTrimmedWhenItsCopiesFindNoRoom(t *testing.T) {
	inDepot(t, func(o *rocketstore.Options) { o.SegmentSize = 4 << 20 }, func(d *depot) {
		require.NoError(d, d.SetCompacted("T"))
		for i := range 100 { // more than the reserve
			d.put(msg("T", 0, strings.Repeat("x", 40_000), "tag", strconv.Itoa(i)))
		}
		d.fillDisk()
		require.NoError(d, d.SetRetention(d.Context(), rocketstore.Retention{MaxAge: time.Second}))
		time.Sleep(5 * time.Second)
		require.Zero(d, d.start())
		require.ErrorContains(d, d.Err(), "compacted queue T/0")
		require.NoError(d, d.Trim(d.Context(), "T", 0, 100))
		time.Sleep(5 * time.Second)
		require.NoError(d, d.tryPut())
	})
}

func TestMaxDiskCountsTheBlocksOfSegments(t *testing.T) {
	const limit = 512 << 10
	inDepot(t, func(o *rocketstore.Options) { o.SegmentSize, o.Retention.MaxDisk = 5000, limit }, func(d *depot) {
		d.fill(10)
		time.Sleep(5 * time.Second)
		require.LessOrEqual(d, d.disk.Used(), int64(limit))
	})
}

func TestRetentionCompletesTheAcknowledgementsThatFoundNoRoom(t *testing.T) {
	const jobs = 1000
	inDepot(t, noRules, func(d *depot) {
		for range jobs {
			d.put(&message.Message{Topic: "Jobs", Body: make([]byte, 1000)})
		}
		d.withJobs(func(q *workqueue.Queue, _ func() []*workqueue.Job) {
			held, err := q.Receive(d.Context(), jobs)
			require.NoError(d, err)
			time.Sleep(time.Second) // they are recorded
			d.fillDisk()
			for _, j := range held {
				err = j.Ack(d.Context())
			}
			require.ErrorIs(d, err, rocketstore.ErrDiskFull)
			for range 3 {
				d.expire(rocketstore.ExpireOptions{})
			}
			require.Zero(d, d.Stats().Jobs)
			require.NoError(d, d.tryPut())
		})
	})
}
