package storetest

import (
	"errors"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/timerlog"
)

// fill puts n messages of about 1 KiB with the key "key", and returns their results.
func (s *batcher) fill(topic string, queue int32, n int) (all []rocketstore.PutResult) {
	for range n {
		res, err := s.Put(s.t.Context(), msg(topic, queue, strings.Repeat("x", 900), "tag", "key"))
		require.NoError(s.t, err)
		all = append(all, res)
	}
	return all
}

func (s *batcher) trim(topic string, queue int32, before int64) {
	require.NoError(s.t, s.Trim(s.t.Context(), topic, queue, before))
}

// offline closes the store, changes its files and opens it again.
func (s *batcher) offline(change func()) {
	require.NoError(s.t, s.Close(s.t.Context()))
	change()
	s.Store = open(s.t, "", s.opts)
}

func (s *batcher) removeAll(names ...string) {
	for _, name := range names {
		entries, _ := s.disk.ReadDir(name)
		for _, e := range entries {
			s.removeAll(path.Join(name, e.Name()))
		}
		require.NoError(s.t, safefile.Remove(s.disk, name))
	}
}

// eachOpening runs check now, after a kill, after a restart and after a rebuild.
func (s *batcher) eachOpening(check func()) {
	check()
	require.NoError(s.t, s.Sync())
	s.kill()
	check()
	s.offline(func() {})
	require.Empty(s.t, s.Report().Warnings)
	check()
	s.offline(func() { s.removeAll("consumequeue", catalog.CacheFile) })
	check()
}

// requireServes checks that every kind of read finds the queue offsets from first to end in queue 0 of a topic.
func (s *batcher) requireServes(topic string, first, end int64) {
	t, ctx := s.t, s.t.Context()
	t.Helper()
	info, _ := s.Queue(topic, 0)
	require.Equal(t, rocketstore.QueueInfo{Topic: topic, Min: first, Max: end}, info)
	require.Len(t, bodies(t, s.Store, topic, 0), int(end-first))
	res, err := s.Get(ctx, rocketstore.GetRequest{Topic: topic, Offset: first - 1})
	require.NoError(t, err)
	require.Equal(t, []any{rocketstore.OffsetTooSmall, first}, []any{res.Status, res.Next})
	at, err := s.OffsetAt(ctx, topic, 0, 0)
	require.NoError(t, err)
	require.Equal(t, first, at)
	for r, err := range s.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: "key"}) {
		require.NoError(t, err)
		if r.QueueID == 0 {
			end--
			require.Equal(t, end, r.QueueOffset)
		}
	}
	require.Equal(t, first, end)
}

func (s *batcher) logStart() int64 {
	start, _ := s.Bounds()
	return start
}

func inEveryMode(t *testing.T, test func(*testing.T, alarms)) {
	for name, mode := range map[string]func(*rocketstore.Options){
		"3.1":    func(o *rocketstore.Options) { o.Dialect, o.StateSegmentSize, o.RedoSegmentSize = "3.1", 2400, 2000 },
		"CRC":    func(o *rocketstore.Options) { o.Dialect, o.RecordCRC = "5.3", true },
		"synced": func(o *rocketstore.Options) { o.Dialect, o.FS = "4.9", faultfs.AsDisk(o.FS) },
		"staged": func(o *rocketstore.Options) { o.Write = mappedfile.Staged },
	} {
		t.Run(name, func(t *testing.T) { withAlarms(t, test, mode) })
	}
}

func TestTrimHidesMessagesFromEveryRead(t *testing.T) {
	inEveryMode(t, func(t *testing.T, s alarms) {
		s.fill("T", 1, 2)
		put := s.fill("T", 0, 20)
		s.trim("T", 0, 12)
		s.trim("T", 0, 5)
		s.eachOpening(func() {
			s.requireServes("T", 12, 20)
			require.Len(t, bodies(t, s.Store, "T", 1), 2)
			_, _, err := s.Lookup(put[11].MessageID())
			require.ErrorIs(t, err, rocketstore.ErrNotFound)
			_, err = (*assembly.Store)(s.Store).MessageAt(put[12].PhysicalOffset)
			require.NoError(t, err)
		})
		s.trim("T", 0, 20)
		s.fill("T", 0, 1)
		s.eachOpening(func() { s.requireServes("T", 20, 21) })
		s.offline(func() { s.opts.ReadOnly = true })
		s.requireServes("T", 20, 21)
		require.ErrorIs(t, s.Trim(t.Context(), "T", 0, 21), mappedfile.ErrReadOnly)
	})
}

func TestTrimStopsALoopThatHasBegun(t *testing.T) {
	s := newBatcher(t)
	s.fill("T", 0, 5)
	var got []int64
	for r, err := range s.Messages("T", 0, 0) {
		require.NoError(t, err)
		s.trim("T", 0, 4)
		got = append(got, r.QueueOffset)
	}
	require.Equal(t, []int64{0, 4}, got)
}

func TestRemovalsWithoutEffectWriteNothing(t *testing.T) {
	s, ctx := newBatcher(t), t.Context()
	s.fill("T", 0, 2)
	_, end := s.Bounds()
	s.trim("T", 0, 0)
	s.trim("Unknown", 0, 0)
	require.NoError(t, s.DeleteTopic(ctx, "Unknown"))
	require.ErrorContains(t, s.Trim(ctx, "T", 0, 3), "past the end of the queue at 2")
	require.ErrorContains(t, s.Trim(ctx, "T", 0, -1), "want 0 or more")
	require.ErrorContains(t, s.DeleteTopic(ctx, "a.b"), "invalid topic")
	for _, topic := range []string{names.ScheduleTopic, names.HalfTopic, names.TimerTopic, names.BatchTopic, names.CatalogTopic} {
		require.ErrorContains(t, s.DeleteTopic(ctx, topic), "belongs to the store")
		require.ErrorContains(t, s.Trim(ctx, topic, 0, 0), "belongs to the store")
	}
	_, err := s.Put(ctx, &message.Message{Topic: names.CatalogTopic})
	require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
	_, now := s.Bounds()
	require.Equal(t, end, now)
	require.NoError(t, s.Close(ctx))
	require.ErrorIs(t, s.DeleteTopic(ctx, "T"), rocketstore.ErrClosed)
}

func TestDeleteTopicTakesMessagesKeysOffsetsAndTimers(t *testing.T) {
	inEveryMode(t, func(t *testing.T, s alarms) {
		s.fill("Other", 0, 1)
		s.fill("T", 0, 5)
		timer := s.put(s.timed("old", time.Hour))
		s.put(with(msg("T", 3, "delayed", "", ""), "DELAY", "5"))
		for i := range 500 { // more than one trailer holds
			s.SetConsumerOffset("T", "group"+strconv.Itoa(i), 0, 2)
		}
		s.SetConsumerOffset("Other", "group", 0, 1)
		require.NoError(t, s.SaveConsumerOffsets())
		require.NoError(t, s.DeleteTopic(t.Context(), "T"))
		s.eachOpening(func() {
			s.requireServes("T", 5, 5)
			_, ok := s.Queue("T", 0)
			require.False(t, ok)
			for q, err := range s.Queues(t.Context()) {
				require.NoError(t, err)
				require.NotEqual(t, "T", q.Topic)
			}
			require.Empty(t, s.ConsumerGroups("T"))
			require.Equal(t, []string{"group"}, s.ConsumerGroups("Other"))
			require.ErrorIs(t, s.CancelTimer(t.Context(), timer), rocketstore.ErrNotFound)
			require.Zero(t, s.Stats().Timers)
		})
		s.fill("T", 0, 1)
		s.put(s.timed("new", time.Hour))
		s.SetConsumerOffset("T", "again", 0, 5)
		require.NoError(t, s.SaveConsumerOffsets())
		s.eachOpening(func() {
			s.requireServes("T", 5, 6)
			require.Equal(t, []string{"again"}, s.ConsumerGroups("T"))
		})
		require.Equal(t, "new", s.after(2*time.Hour))
	})
}

func TestCloseAfterADeletionWritesTheTimerFiles(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("old", time.Hour))
		require.NoError(t, s.DeleteTopic(t.Context(), "T"))
		s.offline(func() {
			c, err := timerlog.ReadCheckpoint(s.disk)
			require.NoError(t, err)
			require.EqualValues(t, 1, c.QueueOffset, "RocketMQ would deliver the timer")
		})
	})
}

func TestNoDeliveryOvertakesTheDeletionOfItsTopic(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		for range 10 {
			for range 100 {
				s.put(s.timed("timed", time.Second))
				s.put(with(msg("T", 3, "delayed", "", ""), "DELAY", "1"))
			}
			s.clock.Add(1000)
			for _, err := range s.Tail(t.Context(), "T", 3, rocketstore.FromOldest) {
				require.NoError(t, err)
				break
			}
			require.NoError(t, s.DeleteTopic(t.Context(), "T"))
			require.Empty(t, s.after(time.Minute))
		}
	})
}

func TestRemovalsFreeTheSegmentsAroundWhatIsLive(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.fill("Pin", 0, 1)
		s.put(s.timed("far", timerYear))
		s.put(with(msg("Gone", 0, "delayed", "", ""), "DELAY", "18"))
		s.fill("Gone", 0, 30)
		kept := s.fill("A", 0, 60)[40].PhysicalOffset
		require.NoError(t, s.DeleteTopic(t.Context(), "Gone"))
		s.trim("A", 0, 40)
		pass(2 * time.Minute)
		require.InDelta(t, kept, s.logStart(), float64(s.opts.SegmentSize))
		s.requireServes("Pin", 0, 1)
		s.requireServes("A", 40, 60)
		s.expireAll()
		s.kill()
		info, ok := s.Queue("Gone", 0)
		require.Equal(t, []any{false, int64(30)}, []any{ok, info.Max})
		require.Equal(t, int64(30), s.fill("Gone", 0, 1)[0].QueueOffset)
		require.Equal(t, "far", s.after(timerYear))
	})
}

func TestPendingMessagesKeepADeadSegmentWithoutKeptFiles(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(with(msg("T", 3, "delayed", "", ""), "DELAY", "18"))
		s.fill("A", 0, 30)
		s.trim("A", 0, 30)
		done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{Force: true})
		require.NoError(t, err)
		require.Equal(t, rocketstore.Expired{Kept: rocketstore.Owed{Delayed: 1}}, done)
		require.Equal(t, "delayed", s.after(3*time.Hour))
		pass(2 * time.Minute)
		require.Positive(t, s.logStart())
	}, forbidKept)
}

func TestTruncateTakesRemovalsBack(t *testing.T) {
	s := newBatcher(t)
	s.fill("T", 0, 5)
	s.trim("T", 0, 1)
	s.SetConsumerOffset("T", "group", 0, 3)
	_, end := s.Bounds()
	s.trim("T", 0, 4)
	require.NoError(t, s.DeleteTopic(t.Context(), "T"))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Truncate(t.Context(), end))
	s.fill("T", 0, 1)
	s.eachOpening(func() {
		s.requireServes("T", 1, 6)
		require.Equal(t, map[int32]int64{0: 3}, (*assembly.Store)(s.Store).GroupOffsets("T", "group"))
	})
}

func TestTrimSparesAQueueThatStartsAgain(t *testing.T) {
	s := newBatcher(t)
	s.fill("T", 0, 5)
	s.trim("T", 0, 4)
	require.NoError(t, (*assembly.Store)(s.Store).DropQueue(t.Context(), "T", 0, math.MaxInt64))
	s.fill("T", 0, 2)
	require.Len(t, bodies(t, s.Store, "T", 0), 2)
	s.offline(func() {})
	require.Len(t, bodies(t, s.Store, "T", 0), 2)
}

func TestUndeleteTakesBackOnlyTheLastDeletion(t *testing.T) {
	for _, last := range []int{1, 2, 7} {
		s := newBatcher(t)
		for _, n := range []int{3, last} {
			s.fill("T", 0, n)
			require.NoError(t, (*assembly.Store)(s.Store).DropQueue(t.Context(), "T", 0, math.MaxInt64))
		}
		s.offline(func() { s.opts.Recovery.Undelete = []string{"T"} })
		s.opts.Recovery.Undelete = nil
		require.Len(t, bodies(t, s.Store, "T", 0), last)
		s.offline(func() { s.removeAll("consumequeue") })
		require.Len(t, bodies(t, s.Store, "T", 0), last)
	}
}

func TestAQueueStaysDroppedAfterTheClockHasGoneBack(t *testing.T) {
	s := newBatcher(t)
	for _, jump := range []int64{0, 60_000, -120_000} {
		s.clock.Add(jump)
		s.fill("T", 0, 1)
	}
	require.NoError(t, (*assembly.Store)(s.Store).DropQueue(t.Context(), "T", 0, math.MaxInt64))
	s.kill()
	require.Empty(t, bodies(t, s.Store, "T", 0))
}

func TestAQueueStaysDroppedAfterAFailedTruncate(t *testing.T) {
	var broken atomic.Bool
	s := newBatcher(t, func(o *rocketstore.Options) {
		o.FS = faultfs.On(o.FS, faultfs.Mkdir, func(c faultfs.Call) error {
			if broken.Load() && c.Name == "index" { // after dispatch has gone back, and before the log is cut
				return syscall.EIO
			}
			return c.Do()
		})
	})
	stored := s.fill("T", 0, 3)
	require.NoError(t, (*assembly.Store)(s.Store).DropQueue(t.Context(), "T", 0, math.MaxInt64))
	broken.Store(true)
	require.ErrorIs(t, s.Truncate(t.Context(), stored[1].PhysicalOffset), syscall.EIO)
	broken.Store(false)
	s.kill()
	require.Empty(t, bodies(t, s.Store, "T", 0))
}

func TestDropQueueFailsIfItCannotReadTheNewestRecord(t *testing.T) {
	t.Run("the last one", func(t *testing.T) { dropWithFirstSegmentUnreadable(t, 0) })
	t.Run("after the clock has gone back", func(t *testing.T) { dropWithFirstSegmentUnreadable(t, 1) })
}

// later is the number of messages that follow in another segment, with an earlier store time.
func dropWithFirstSegmentUnreadable(t *testing.T, later int) {
	t.Helper()
	var broken atomic.Bool
	s := newBatcher(t, func(o *rocketstore.Options) {
		o.MaxMapped = 1
		o.FS = faultfs.On(o.FS, faultfs.Map, func(c faultfs.Call) error {
			if c.Name == "commitlog/"+mappedfile.SegmentName(0) && broken.CompareAndSwap(true, false) {
				return syscall.EIO
			}
			return c.Do()
		})
	})
	s.fill("T", 0, 3)
	s.fill("Other", 0, 100)
	s.clock.Add(-120_000)
	s.fill("T", 0, later)
	require.NoError(t, s.Checkpoint(t.Context()))
	require.Len(t, bodies(t, s.Store, "Other", 0), 100) // the first segment is no longer mapped
	broken.Store(true)
	require.ErrorIs(t, (*assembly.Store)(s.Store).DropQueue(t.Context(), "T", 0, math.MaxInt64), syscall.EIO)
	s.kill()
	require.NoError(t, (*assembly.Store)(s.Store).DropQueue(t.Context(), "T", 0, math.MaxInt64))
	s.kill()
	require.Empty(t, bodies(t, s.Store, "T", 0))
}

func TestTrimWorksWhilePutsAreRefused(t *testing.T) {
	var used atomic.Int64
	withAlarms(t, func(t *testing.T, s alarms) {
		s.fill("T", 0, 30)
		used.Store(95)
		pass(2 * time.Minute)
		require.ErrorIs(t, s.Err(), rocketstore.ErrDiskFull)
		s.trim("T", 0, 30)
		pass(2 * time.Second)
		require.Positive(t, s.logStart())
	}, func(o *rocketstore.Options) {
		o.Retention.RefuseRatio = 0.9
		o.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: used.Load(), Total: 100}, nil }
	})
}

func BenchmarkGetAfterTrim(b *testing.B) {
	for _, floor := range []int64{0, 1} {
		b.Run(fmt.Sprintf("floor=%d", floor), func(b *testing.B) {
			o, ctx := small(), b.Context()
			o.FS = memfs.New()
			s, err := rocketstore.Open("", o)
			require.NoError(b, err)
			_, err = s.PutBatch(ctx, slices.Repeat([]*message.Message{msg("T", 0, "body", "", "")}, 33))
			require.NoError(b, errors.Join(err, s.Trim(ctx, "T", 0, floor)))
			b.ReportAllocs()
			for b.Loop() {
				res, err := s.Get(ctx, rocketstore.GetRequest{Topic: "T", Offset: 1})
				res.Release()
				if err != nil || res.Next != 33 {
					b.Fatal(res, err)
				}
			}
			require.NoError(b, s.Close(ctx))
		})
	}
}
