package storetest

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// These tests hold the store to the promise in the comment of internal/service/retention.

// leaveWaiting writes some bytes of work that waits for a week: half retries, and half timers. It returns the end of the log.
func leaveWaiting(t *testing.T, s *rocketstore.Store, bytes int64, size int) int64 {
	const week = 7 * 24 * time.Hour
	start := s.Stats().LogEnd
	grown := func() int64 { _, end := s.Bounds(); return end - start }
	q, err := workqueue.Open(s, "Later", "workers", nil)
	require.NoError(t, err)
	for grown() < bytes/2 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "Later", Body: make([]byte, size)})
		require.NoError(t, err)
		got, err := q.Receive(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, got[0].Retry(t.Context(), week))
	}
	require.NoError(t, q.Close(t.Context()))
	for grown() < bytes {
		m := &message.Message{Topic: "Reminders", Body: make([]byte, size)}
		m.SetDeliverAt(time.Now().Add(week))
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	return start + grown()
}

func (d *depot) end() int64 {
	_, end := d.Bounds()
	return end
}

// flow puts some bytes of plain messages. None may be refused, and the directory must stay within a segment of its limit.
func (d *depot) flow(bytes int64) {
	most := d.opts.Retention.MaxDisk + d.Store.Layout().SegmentSize
	for range bytes / 4000 {
		require.NoError(d, d.tryPut())
		require.LessOrEqual(d, d.disk.Used(), most)
	}
}

func (d *depot) status(topic, group string) rocketstore.GroupStatus {
	status, err := d.ConsumerGroup(group).Status(d.Context(), topic)
	require.NoError(d, err)
	return status
}

func (d *depot) putTimer(size int, after time.Duration) error {
	m := &message.Message{Topic: "Reminders", Body: make([]byte, size)}
	m.SetDeliverAt(time.Now().Add(after))
	_, err := d.Put(d.Context(), m)
	return err
}

func TestNoPutIsRefusedWhileAThirdOfMaxDiskWaits(t *testing.T) {
	const limit = 4 << 20
	for _, size := range longtest.Size([]int{2000, 70_000}, []int{10, 300, 2000, 30_000, 70_000, 140_000}) {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			inDepot(t, limitedTo(limit, ""), func(d *depot) {
				before := leaveWaiting(d.T, d.Store, limit/3, size)
				retrying := d.status("Later", "workers").Retrying
				d.flow(2 * limit)
				require.LessOrEqual(d, d.end(), 3*(before+2*limit))
				d.restart()
				d.flow(limit / 2)
				status := d.status("Later", "workers")
				require.Equal(d, retrying, status.Retrying)
				require.Zero(d, status.Missed)
			})
		})
	}
}

func TestAStoreFullOfTimersRests(t *testing.T) {
	const limit = 2 << 20
	for _, size := range []int{1000, 66_000} { // the second leaves half of each segment empty
		inDepot(t, limitedTo(limit, ""), func(d *depot) {
			for range 3 { // a later look at the files may find some room
				err := d.putTimer(size, 1000*time.Hour)
				for err == nil {
					err = d.putTimer(size, 1000*time.Hour)
				}
				require.ErrorIs(d, err, rocketstore.ErrDiskFull)
				time.Sleep(5 * time.Second)
			}
			end := d.end()
			time.Sleep(2 * time.Minute)
			require.Equal(d, end, d.end())
			require.Less(d, end, int64(4*limit))
			require.ErrorContains(d, d.Err(), "still owes")
		})
	}
}

func TestAStoreFullOfTimersDeliversThemWithinOneAndAHalfLimits(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, limitedTo(limit, ""), func(d *depot) {
		timers := int64(0)
		for d.putTimer(400, time.Hour+time.Duration(timers%100)*time.Millisecond) == nil {
			timers++
		}
		require.NoError(d, d.Close(d.Context()))
		time.Sleep(2 * time.Hour)
		var mu sync.Mutex
		most := int64(0)
		d.opts.Queued = func(rocketstore.QueuedUnit) {
			mu.Lock()
			defer mu.Unlock()
			most = max(most, d.disk.Used())
		}
		d.open()
		time.Sleep(10 * time.Second)
		info, _ := d.Queue("Reminders", 0)
		require.Equal(d, timers, info.Max)
		mu.Lock()
		defer mu.Unlock()
		require.LessOrEqual(d, most, int64(limit*3/2))
		require.NoError(d, d.Err())
	})
}

func TestIDsMoveAndEndWhenTheyWouldHave(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, limitedTo(limit, ""), func(d *depot) {
		commit := func(id string) error { return d.commit(func(b *rocketstore.Batch) { b.IfNew(id) }) }
		require.NoError(d, commit("old"))
		time.Sleep(5 * time.Minute)
		require.NoError(d, commit("young"))
		d.flow(2 * limit)
		d.restart()
		require.ErrorIs(d, commit("old"), rocketstore.ErrDuplicate)
		time.Sleep(5 * time.Minute)
		d.restart()
		require.ErrorIs(d, commit("young"), rocketstore.ErrDuplicate)
		require.NoError(d, commit("old"))
	})
}

func TestAnIDInEachBatchStopsNoPut(t *testing.T) {
	inDepot(t, limitedTo(2<<20, ""), func(d *depot) {
		commit := func(i int) error {
			return d.commit(func(b *rocketstore.Batch) {
				b.Put(&message.Message{Topic: "T", Body: make([]byte, 600)})
				b.IfNew("order-" + strconv.Itoa(i))
			})
		}
		for i := range 5000 {
			require.NoError(d, commit(i))
		}
		d.restart()
		for i := 0; i < 5000; i += 7 {
			require.ErrorIs(d, commit(i), rocketstore.ErrDuplicate)
		}
	})
}

func TestEmptyQueuesGoBeforeMessages(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, limitedTo(limit, ""), func(d *depot) {
		for i := range 500 {
			d.put(&message.Message{Topic: "Reply" + strconv.Itoa(i)})
			d.put(&message.Message{Topic: "Orders", Body: make([]byte, 20_000)})
			info, _ := d.Queue("Orders", 0)
			if i > 100 {
				require.Greater(d, (info.Max-info.Min)*20_000, int64(limit/4))
			}
		}
	})
}

func TestABatchIsKeptOrRefused(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, limitedTo(limit, ""), func(d *depot) {
		commit := func(messages int) error {
			return d.commit(func(b *rocketstore.Batch) {
				for range messages {
					b.Put(&message.Message{Topic: "Import", Body: make([]byte, 1000)})
				}
			})
		}
		d.flow(limit)
		kept := 0
		for n := 200; n < 2200; n += 200 {
			start, err := d.start(), commit(n)
			require.LessOrEqual(d, d.disk.Used(), limit+d.Store.Layout().SegmentSize)
			time.Sleep(3 * time.Second)
			if err != nil {
				require.ErrorIs(d, err, rocketstore.ErrDiskFull)
				require.LessOrEqual(d, d.start(), start+d.Store.Layout().SegmentSize, "no room was made for it")
				continue
			}
			info, _ := d.Queue("Import", 0)
			require.GreaterOrEqual(d, info.Max-info.Min, int64(n))
			kept = n
		}
		require.GreaterOrEqual(d, kept, 600)
		require.Less(d, kept, 2000)
		require.NoError(d, d.Err())
	})
}

func TestABurstGetsNoMoreRoomThanOnePutAfterTheOther(t *testing.T) {
	const limit = 2 << 20
	inDepot(t, forbidding(limitedTo(limit, "")), func(d *depot) {
		holders()[0].leavePending(d)
		var burst sync.WaitGroup
		errs := make([]error, 100)
		for i := range errs {
			burst.Go(func() { _, errs[i] = d.Put(d.Context(), &message.Message{Topic: "Busy", Body: make([]byte, 60_000)}) })
		}
		burst.Wait()
		synctest.Wait()
		require.ErrorIs(d, errors.Join(errs...), rocketstore.ErrDiskFull)
		require.LessOrEqual(d, d.disk.Used(), limit+d.Store.Layout().SegmentSize)
		require.Greater(d, d.end(), int64(limit/2))
	})
}

func TestEveryWayToDeleteAKeyWorksAtMaxDisk(t *testing.T) {
	inDepot(t, forbidding(limitedTo(2<<20, "")), func(d *depot) {
		require.NoError(d, d.SetCompacted("Prices"))
		holders()[0].leavePending(d)
		for i := range 3 {
			d.put(msg("Prices", 0, "1", "tag", strconv.Itoa(i)))
		}
		for d.tryPut() == nil {
		}
		deletion := func(key string) *message.Message { return msg("Prices", 0, "", "tag", key) }
		require.ErrorIs(d, d.commit(func(b *rocketstore.Batch) { b.Put(deletion("absent")) }), rocketstore.ErrDiskFull)
		require.ErrorIs(d, d.commit(func(b *rocketstore.Batch) { b.Put(deletion("0")); b.Put(msg("T", 0, "more", "tag", "")) }), rocketstore.ErrDiskFull)
		require.NoError(d, d.commit(func(b *rocketstore.Batch) { b.Put(deletion("0")) }))
		_, err := d.PutBatch(d.Context(), []*message.Message{deletion("1")})
		require.NoError(d, err)
		d.put(deletion("2"))
	})
}

func TestARedriveAtMaxDiskWaitsForRoomLikeAPut(t *testing.T) {
	const limit, letters = 2 << 20, 100
	inDepot(t, limitedTo(limit, ""), func(d *depot) {
		d.flow(limit)
		d.withJobs(func(_ *workqueue.Queue, receive func() []*workqueue.Job) {
			for range letters {
				d.put(&message.Message{Topic: "Jobs", Body: make([]byte, 4000)})
				require.NoError(d, receive()[0].Reject(d.Context()))
			}
		})
		began := time.Now()
		n, err := d.ConsumerGroup("g").Redrive(d.Context(), "Jobs")
		require.NoError(d, err)
		require.EqualValues(d, letters, n)
		require.Equal(d, began, time.Now(), "the simulated clock moves only if all goroutines wait")
	})
}

func TestASmallVolumeHealsAtMaxAgeDespiteDeliveries(t *testing.T) {
	const day = 24 * time.Hour
	configure := func(o *rocketstore.Options) {
		o.SegmentSize, o.Retention = 16<<20, rocketstore.Retention{MaxAge: 3 * day}
	}
	inDepot(t, configure, func(d *depot) {
		require.NoError(d, d.Abandon())
		skew := new(skewedClock)
		d.opts.Now = skew.now
		d.disk.Limit(6 << 20)
		d.open()
		for n := range 10 {
			require.NoError(d, d.putTimer(1, time.Duration(n+1)*day))
		}
		for d.tryPut() == nil {
		}
		for range 3 {
			time.Sleep(2 * time.Second)
			require.ErrorIs(d, d.tryPut(), rocketstore.ErrDiskFull)
			skew.Add((day + time.Minute).Milliseconds())
		}
		time.Sleep(2 * time.Second)
		require.NoError(d, d.tryPut())
	})
}

// skewedClock is ahead by some milliseconds.
type skewedClock struct{ atomic.Int64 }

func (c *skewedClock) now() int64 { return time.Now().UnixMilli() + c.Load() }

// volume is a disk in memory that tells its size.
type volume struct {
	*memfs.FS
	total int64
}

func (v volume) Usage() (mappedfile.Usage, error) {
	return mappedfile.Usage{Used: v.Used(), Total: v.total}, nil
}

func TestANewStoreFitsItsSizesToASmallVolume(t *testing.T) {
	for name, c := range map[string]struct {
		total, segment int64
		o              rocketstore.Options
	}{
		"large":           {total: 2 << 30, segment: 1 << 30},
		"small":           {total: 1 << 30, segment: 64 << 20},
		"tiny":            {total: 32 << 20, segment: 8 << 20},
		"larger messages": {total: 200 << 20, segment: 32 << 20, o: rocketstore.Options{MaxMessageSize: 16 << 20}},
		"a given size":    {total: 32 << 20, segment: 64 << 20, o: rocketstore.Options{SegmentSize: 64 << 20}},
		"a larger limit":  {total: 128 << 20, segment: 8 << 20, o: rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: 10 << 30}}},
		"a smaller limit": {total: 1 << 30, segment: 2 << 20, o: rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: 32 << 20}}},
		"a close limit":   {total: 16 << 20, segment: 1 << 20, o: rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: 20 << 20}}},
		"a huge limit":    {total: 4 << 30, segment: 256 << 20, o: rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: 1 << 40}}},
		"a copy":          {total: 32 << 20, segment: 1 << 30, o: rocketstore.Options{HoldDelayed: true}},
	} {
		c.o.FS = volume{memfs.New(), c.total}
		s, err := rocketstore.Open("", &c.o)
		require.NoError(t, err, name)
		require.NoError(t, s.Close(t.Context()))
		s, err = rocketstore.Open("", &c.o) // an empty store chooses again
		require.NoError(t, err, name)
		require.Equal(t, c.segment, s.Layout().SegmentSize, name)
		if name == "tiny" {
			_, err = s.Put(t.Context(), &message.Message{Topic: "T", Body: make([]byte, s.Dialect().MaxMessageSize)})
			require.NoError(t, err)
		}
		require.NoError(t, s.Close(t.Context()))
	}
}

func TestAPutUnderMaxDiskAllocatesNothing(t *testing.T) {
	longtest.SkipUnderRace(t)
	inDepot(t, limitedTo(64<<20, ""), func(d *depot) {
		m, ctx := &message.Message{Topic: "T", Body: make([]byte, 100)}, d.Context()
		d.put(m)
		require.Zero(d, testing.AllocsPerRun(2000, func() { _, _ = d.Put(ctx, m) }))
	})
}
