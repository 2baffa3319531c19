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
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/recovery"
)

const (
	dayMs  = 24 * 3_600_000
	yearMs = 365 * dayMs
)

// wrongClocks returns how far a clock may be from that of a batcher, in ms.
func wrongClocks() map[string]int64 {
	return map[string]int64{"1970": 5000 - 1_700_000_000_000, "behind": -yearMs, "ahead": yearMs}
}

// skewed runs f while the clock is wrong.
func (s *batcher) skewed(by int64, f func()) {
	s.clock.Add(by)
	f()
	s.clock.Add(-by)
}

// play puts messages into T with a run for each letter: r has the right time, and w the wrong one. A capital letter fills
// segments. It returns the right ones.
func (s *batcher) play(runs string, skew int64) (right []rocketstore.PutResult) {
	for _, run := range runs {
		s.clock.Add(1000)
		n := map[bool]int{false: 1, true: 17}[run < 'a']
		if run == 'r' || run == 'R' {
			right = append(right, s.fill("T", 0, n)...)
		} else {
			s.skewed(skew, func() { s.fill("T", 0, n) })
		}
	}
	return right
}

func (s *batcher) expireByRules() rocketstore.Expired {
	done, err := s.Expire(s.t.Context(), rocketstore.ExpireOptions{})
	require.NoError(s.t, err)
	return done
}

func (s *batcher) firstOf(topic string) int64 {
	q, ok := s.Queue(topic, 0)
	require.True(s.t, ok)
	return q.Min
}

func eachWrongClock(t *testing.T, test func(t *testing.T, runs string, skew int64)) {
	for name, skew := range wrongClocks() {
		for _, runs := range []string{"RwR", "rWr", "WrW", "wrwR", "RW"} {
			t.Run(name+"/"+runs, func(t *testing.T) { test(t, runs, skew) })
		}
	}
}

func TestWrongTimesNeitherDeleteOthersEarlyNorStopRetention(t *testing.T) {
	const month = 30 * 24 * time.Hour
	for name, rules := range map[string]rocketstore.Retention{
		"MaxAge": {MaxAge: month, Interval: 1}, "TopicAge": {TopicAge: func(string) time.Duration { return month }, Interval: 1},
	} {
		t.Run(name, func(t *testing.T) {
			eachWrongClock(t, func(t *testing.T, runs string, skew int64) {
				s := newBatcher(t, func(o *rocketstore.Options) { o.Retention = rules })
				right := s.play(runs, skew)
				s.expireByRules()
				s.fill("T", 0, 1)
				s.kill()
				s.clock.Add(29 * dayMs)
				s.expireByRules()
				require.LessOrEqual(t, s.firstOf("T"), right[0].QueueOffset)
				s.kill()
				s.clock.Add(2 * dayMs)
				s.expireByRules()
				start, end := s.Bounds()
				require.LessOrEqual(t, end-start, s.opts.SegmentSize)
			})
		})
	}
}

func TestTheLastMessagesAgeFromTheCorrectionOfTheClock(t *testing.T) {
	for _, clock := range []string{"1970", "ahead"} {
		s := newBatcher(t, func(o *rocketstore.Options) {
			o.Retention.TopicAge = func(string) time.Duration { return time.Hour }
		})
		s.play("W", wrongClocks()[clock])
		s.expireByRules()
		require.Zero(t, s.firstOf("T"), clock)
		s.clock.Add(3_600_000)
		s.expireByRules()
		require.EqualValues(t, 17, s.firstOf("T"), clock)
	}
}

func TestRetentionGoesOnWhileTheClockIsBehind(t *testing.T) {
	for _, clock := range []string{"1970", "behind"} {
		s := newBatcher(t, func(o *rocketstore.Options) { o.Retention.MaxAge = time.Hour })
		require.NoError(t, s.try(s.step(1, 1)))
		s.play("R", 0)
		s.clock.Add(wrongClocks()[clock])
		require.ErrorIs(t, s.try(s.step(1, 1)), rocketstore.ErrDuplicate)
		require.Empty(t, s.expireByRules().Files, clock)
		s.clock.Add(3_600_000)
		require.Positive(t, s.expireByRules().LogStart, clock)
	}
}

func TestSamplesOfALargeSegmentFindItsYoungRecords(t *testing.T) {
	for _, tt := range []struct {
		name          string
		before, after int64
	}{{"1970", -40 * dayMs, wrongClocks()["1970"]}, {"behind", -40 * dayMs, -yearMs}, {"less behind", -2 * yearMs, -yearMs}, {"sorted", -40 * dayMs, 0}} {
		t.Run(tt.name, func(t *testing.T) {
			s := newBatcher(t, func(o *rocketstore.Options) {
				o.SegmentSize, o.QueueSegmentSize, o.NoIndex, o.Retention.MaxAge = 1200<<10, 100_000, true, 30*24*time.Hour
			})
			s.skewed(tt.before, func() { s.fill("T", 0, 500) })
			s.fill("T", 0, 1)
			s.skewed(tt.after, func() { s.fill("T", 0, 800) })
			s.fill("T", 0, 1)
			require.Zero(t, s.expireByRules().LogStart)
			s.clock.Add(30 * dayMs)
			require.Equal(t, s.opts.SegmentSize, s.expireByRules().LogStart)
		})
	}
}

func TestAnIDFromTheFutureLastsForOneWindow(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		s := newBatcher(t, func(o *rocketstore.Options) { o.Retention.MaxBytes = 2 * o.SegmentSize }, forbidKept)
		s.skewed(yearMs, func() { require.NoError(t, s.try(s.step(1, 1))) })
		s.fill("T", 0, 40)
		s.clock.Add(9 * 60_000)
		if restarts {
			s.kill()
		}
		require.ErrorIs(t, s.try(s.step(1, 1)), rocketstore.ErrDuplicate)
		require.EqualValues(t, 1, s.expireByRules().Kept.IDs)
		s.clock.Add(60_000)
		s.expireByRules()
		require.Positive(t, s.logStart())
		require.NoError(t, s.try(s.step(1, 1)))
	}
}

func TestIDsWithWrongTimesHideNoYoungOne(t *testing.T) {
	for name, skew := range wrongClocks() {
		t.Run(name, func(t *testing.T) {
			s := newBatcher(t, func(o *rocketstore.Options) { o.SegmentSize, o.QueueSegmentSize = 1<<20, 100_000 })
			s.skewed(-dayMs, func() { require.NoError(t, s.try(s.step(0, 0))) })
			require.NoError(t, s.try(s.step(1, 0)))
			s.skewed(skew, func() {
				for n := range int64(2500) {
					require.NoError(t, s.try(s.step(n+2, 0)))
				}
			})
			require.ErrorIs(t, s.try(s.step(1, 0)), rocketstore.ErrDuplicate)
			for s.Stats().Segments < 3 {
				_, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 300_000), "", ""))
				require.NoError(t, err)
			}
			s.kill()
			done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
			require.NoError(t, err)
			require.Zero(t, done.Dropped)
			s.kill()
			require.ErrorIs(t, s.try(s.step(1, 0)), rocketstore.ErrDuplicate)
			require.NoError(t, s.try(s.step(0, 0)))
		})
	}
}

func TestSearchesByTimeFindEveryMessageWithARightTime(t *testing.T) {
	eachWrongClock(t, func(t *testing.T, runs string, skew int64) {
		s := newBatcher(t)
		right := s.play(runs, skew)
		before := int64(-1) // the last right message that is older
		for i, want := range right {
			if i > 0 && want.StoreTimestamp == right[i-1].StoreTimestamp {
				continue
			} else if i > 0 {
				before = right[i-1].QueueOffset
			}
			at, err := s.OffsetAt(t.Context(), "T", 0, want.StoreTimestamp)
			require.NoError(t, err)
			require.True(t, before < at && at <= want.QueueOffset, "got %d, want %d", at, want.QueueOffset)
		}
		found := 0
		for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "key", Begin: right[0].StoreTimestamp, End: s.clock.Load()}) {
			require.NoError(t, err)
			found++
		}
		require.Len(t, right, found)
	})
}

func TestASearchByTimeInACompactedTopicStepsOverWrongTimes(t *testing.T) {
	for name, skew := range wrongClocks() {
		s := newPrices(t)
		var last rocketstore.PutResult
		put := func(n int) {
			var err error
			last, err = s.Put(t.Context(), msg("Prices", 0, "x", "tag", strconv.Itoa(n)))
			require.NoError(t, err)
		}
		s.skewed(skew, func() { put(0) })
		put(1)
		s.clock.Add(1000)
		put(2)
		want := last
		s.skewed(skew, func() { put(3); put(4); put(5) })
		require.NoError(t, s.Checkpoint(t.Context()))
		at, err := s.OffsetAt(t.Context(), "Prices", 0, want.StoreTimestamp)
		require.NoError(t, err)
		require.Equal(t, want.QueueOffset, at, name)
	}
}

func TestRecordsFromAWrongClockAfterDamageAreNoLeftovers(t *testing.T) {
	for name, skew := range wrongClocks() {
		s := newBatcher(t)
		s.skewed(max(0, skew), func() { s.fill("T", 0, 3) })
		s.clock.Add(min(0, skew))
		damaged := s.fill("T", 0, 3)[0]
		require.NoError(t, s.Close(t.Context()))
		s.removeAll(layout.Marker) // as RocketMQ leaves it
		overwriteLog(t, s.disk, damaged.PhysicalOffset+4, []byte{1})
		_, err := rocketstore.Open("", s.opts)
		require.ErrorIs(t, err, rocketstore.ErrCorrupt, name)
		s.opts.Recovery.OnDamage = recovery.Skip
		require.Len(t, bodies(t, open(t, "", s.opts), "T", 0), 5, name)
	}
}

func TestAnIDFromAClockThatWasADayBehindIsAsYoungAsThoseBeforeIt(t *testing.T) {
	var skew atomic.Int64
	inDepot(t, func(o *rocketstore.Options) {
		o.Now = func() int64 { return time.Now().Add(time.Duration(skew.Load())).UnixMilli() }
	}, func(d *depot) {
		commit := func(id string) error { return d.commit(func(b *rocketstore.Batch) { b.IfNew(id) }) }
		require.NoError(d, commit("before"))
		skew.Store(int64(-24 * time.Hour))
		require.NoError(d, commit("behind"))
		synctest.Wait()
		skew.Store(0)
		require.ErrorIs(d, commit("behind"), rocketstore.ErrDuplicate)
		time.Sleep(d.opts.DedupWindow)
		require.NoError(d, commit("behind"))
	})
}

func TestAWrongClockFreesNoIDThatWaitsForDispatch(t *testing.T) {
	s := newBatcher(t)
	require.NoError(t, (*assembly.Store)(s.Store).LimitDispatch(0))
	require.NoError(t, s.try(s.step(1, 0)))
	s.skewed(yearMs, func() { require.NoError(t, s.try(s.step(2, 0))) })
	require.ErrorIs(t, s.try(s.step(1, 0)), rocketstore.ErrDuplicate)
}
