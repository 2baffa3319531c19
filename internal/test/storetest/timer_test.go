package storetest

import (
	"encoding/binary"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const timerYear = 365 * 24 * time.Hour

// alarms is a store that delivers timers to queue 3 of the topic T.
type alarms struct{ *batcher }

func withAlarms(t *testing.T, test func(*testing.T, alarms), changes ...func(*rocketstore.Options)) {
	synctest.Test(t, func(t *testing.T) {
		s := alarms{newBatcher(t, append(changes, func(o *rocketstore.Options) { o.HoldDelayed = false })...)}
		test(t, s)
		require.NoError(t, s.Close(t.Context()))
	})
}

func (s alarms) timed(body string, after time.Duration, properties ...string) *message.Message {
	m := with(&message.Message{Topic: "T", QueueID: 3, Body: []byte(body)}, properties...)
	m.SetDeliverAt(time.UnixMilli(s.clock.Load()).Add(after))
	return m
}

func (s alarms) put(m *message.Message) int64 {
	res, err := s.Put(s.t.Context(), m)
	require.NoError(s.t, err)
	return res.PhysicalOffset
}

// after moves the store's clock, and returns all bodies that have arrived by then.
func (s alarms) after(d time.Duration) string {
	s.clock.Add(d.Milliseconds())
	pass(time.Second)
	return strings.Join(bodies(s.t, s.Store, "T", 3), " ")
}

func (s alarms) restart() {
	require.NoError(s.t, s.Close(s.t.Context()))
	s.Store = open(s.t, "", s.opts)
}

// expireAll deletes every record that the log holds now.
func (s alarms) expireAll() {
	_, end := s.Bounds()
	for range 3 {
		s.put(&message.Message{Topic: "Noise", Body: make([]byte, 5000)})
	}
	for _, dry := range []bool{true, false} {
		done, err := s.Expire(s.t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, DryRun: dry})
		require.NoError(s.t, err)
		require.GreaterOrEqual(s.t, done.LogStart, end)
	}
}

func TestTimersArriveAtTheirMillisecondInEveryMode(t *testing.T) {
	for name, mode := range map[string]func(*rocketstore.Options){
		"3.1":    func(o *rocketstore.Options) { o.Dialect, o.StateSegmentSize, o.RedoSegmentSize = "3.1", 2400, 2000 },
		"CRC":    func(o *rocketstore.Options) { o.Dialect, o.RecordCRC = "5.3", true },
		"synced": func(o *rocketstore.Options) { o.Dialect, o.FS = "4.9", faultfs.AsDisk(o.FS) },
		"staged": func(o *rocketstore.Options) { o.Write = mappedfile.Staged },
	} {
		t.Run(name, func(t *testing.T) {
			withAlarms(t, func(t *testing.T, s alarms) {
				s.put(s.timed("far", 10*timerYear+72*time.Hour))
				s.put(with(msg("T", 3, "sec", "tag", "key"), "TIMER_DELAY_SEC", "2", "TIMER_DELAY_MS", "1"))
				s.put(with(msg("T", 3, "ms", "tag", "key"), "TIMER_DELAY_MS", "1500"))
				b := s.NewBatch()
				b.Put(s.timed("batch", 1500*time.Millisecond))
				require.NoError(t, s.try(b))
				require.NoError(t, s.CancelTimer(t.Context(), s.put(s.timed("cancelled", time.Second))))
				require.Empty(t, s.after(1499*time.Millisecond))
				require.Equal(t, rocketstore.Stats{Timers: 4, OldestTimer: 1499 * time.Millisecond}, pendingWork(s.Store))
				require.Equal(t, "ms batch", s.after(time.Millisecond))
				s.kill()
				require.Equal(t, "ms batch", s.after(499*time.Millisecond))
				s.restart()
				require.Equal(t, "ms batch sec", s.after(time.Millisecond))
				require.Equal(t, "ms batch sec far", s.after(11*timerYear))
				require.Zero(t, pendingWork(s.Store))
			}, mode)
		})
	}
}

func TestDeliveredTimerKeepsItsFieldsAndWaitsAgainOnlyIfAsked(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		sent := with(msg("T", 3, "a", "tag", "key"), "TIMER_DELAY_SEC", "5", "zero", "\x00")
		sent.Flag, sent.ReconsumeTimes, sent.BornTimestamp = 7, 2, 99
		s.put(sent)
		s.expireAll()
		require.Equal(t, "a", s.after(5*time.Second))
		var got *message.Message
		for r, err := range s.Messages("T", 3, 0) {
			require.NoError(t, err)
			got = r.Message()
		}
		require.Subset(t, got.Properties.Map(), sent.Properties.Map())
		require.Equal(t, []any{int32(7), int32(2), int64(99)}, []any{got.Flag, got.ReconsumeTimes, got.BornTimestamp})
		require.Equal(t, "1700000004000", got.Property(timerindex.PropertyOut))
		require.Empty(t, got.Property(timerindex.PropertyOrigin))
		s.put(got)
		got.SetDeliverAt(time.UnixMilli(s.clock.Load()).Add(time.Hour))
		s.put(got)
		require.Equal(t, "a a", s.after(0))
		require.Equal(t, "a a a", s.after(time.Hour))
	})
}

func TestATimeBeyondTheRangeOfMillisecondsIsRefused(t *testing.T) {
	m := &message.Message{Topic: "T"}
	m.SetDeliverAt(time.Unix(1<<62, 0))
	_, err := newBatcher(t).Put(t.Context(), m)
	require.ErrorContains(t, err, "ten years")
}

func TestTimersSurviveAClockThatJumpsAndAMonthOff(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("a", time.Hour))
		require.Equal(t, "a", s.after(timerYear))
		s.restart()
		s.after(-timerYear)
		s.put(s.timed("b", time.Minute))
		s.restart()
		require.Equal(t, "a", s.after(-timerYear))
		require.NoError(t, s.Abandon())
		s.clock.Add((timerYear + 31*24*time.Hour).Milliseconds())
		s.kill()
		require.Equal(t, "a b", s.after(0))
	})
}

func TestRolledTimerIsCancelledByItsFirstOffsetOrRecalled(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		const wait = timerYear + 123*time.Millisecond
		var offsets []int64
		for i := range 10 {
			offsets = append(offsets, s.put(s.timed(strconv.Itoa(i), wait, "UNIQ_KEY", "K"+strconv.Itoa(i))))
		}
		for i, reopen := range []func(){s.kill, s.restart, func() {}, s.kill} {
			s.expireAll()
			reopen()
			require.NoError(t, s.CancelTimer(t.Context(), offsets[i]))
			require.ErrorIs(t, s.CancelTimer(t.Context(), offsets[i]), rocketstore.ErrNotFound)
			s.put(s.timed("0", wait, timerindex.PropertyRecall, []string{"T+", ""}[i%2]+"K"+strconv.Itoa(9-i)))
		}
		s.put(s.timed("again", wait, "UNIQ_KEY", "K6"))
		s.expireAll()
		s.kill()
		require.Empty(t, s.after(wait-time.Millisecond))
		require.Equal(t, "4 5 again", s.after(time.Millisecond))
		for _, offset := range []int64{offsets[4], -1, 5, math.MaxInt64, s.put(msg("T", 0, "plain", "tag", "key"))} {
			require.ErrorIs(t, s.CancelTimer(t.Context(), offset), rocketstore.ErrNotFound, offset)
		}
	})
}

func TestMaxBytesRollsTimersAndComesToRest(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("far", timerYear))
		noise(t, s.Store, 40)
		pass(time.Second)
		require.LessOrEqual(t, logLength(s.Store), int64(4*8192))
		for range 100 {
			s.put(s.timed(strings.Repeat("x", 1000), timerYear))
		}
		pass(5 * time.Minute)
		_, before := s.Bounds()
		pass(5 * time.Minute)
		_, after := s.Bounds()
		require.Equal(t, before, after)
		require.EqualValues(t, 101, s.Stats().Timers)
	}, func(o *rocketstore.Options) { o.Retention.MaxBytes, o.Retention.Interval = 4*8192, 0 })
}

func TestLargestAcceptedTimerIsRolledAndDelivered(t *testing.T) {
	for _, topic := range []string{"T", strings.Repeat("t", 127)} {
		withAlarms(t, func(t *testing.T, s alarms) {
			m := s.timed(strings.Repeat("x", 8192), time.Hour)
			for m.Topic = topic; ; m.Body = m.Body[1:] {
				if _, err := s.Put(t.Context(), m); err == nil {
					break
				}
			}
			s.expireAll()
			s.after(time.Hour)
			require.Equal(t, []string{string(m.Body)}, bodies(t, s.Store, topic, 3))
		})
	}
}

func TestTruncateMakesTimersWaitAgainAndDropsThoseThatItCuts(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("a", time.Second))
		b := s.put(s.timed("b", time.Hour))
		cut := s.put(s.timed("cut", time.Hour))
		require.NoError(t, s.CancelTimer(t.Context(), b))
		require.Equal(t, "a", s.after(time.Second))
		s.opts.HoldDelayed = true
		s.restart()
		require.NoError(t, s.Truncate(t.Context(), cut))
		s.put(s.timed("new", 2*time.Hour))
		require.Empty(t, s.after(time.Hour))
		require.Equal(t, time.Hour, s.Stats().TimerLag)
		s.opts.HoldDelayed = false
		s.kill()
		require.Equal(t, "a b", s.after(0))
		require.Equal(t, "a b new", s.after(time.Hour))
	})
}

func TestDamagedTimerHoldsUpNoOtherAndArrivesOnceRestored(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		const bodyAt = 88
		offset := s.put(s.timed("a", time.Second))
		s.put(s.timed("b", time.Second))
		setBody := func(body string) {
			f, err := s.disk.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
			require.NoError(t, err)
			_, err = f.WriteAt([]byte(body), offset+bodyAt)
			require.NoError(t, errors.Join(err, f.Close()))
			s.Stats() // orders the write before the next pass
		}
		s.after(0)
		setBody("X")
		require.Equal(t, "b", s.after(time.Second))
		setBody("a")
		pass(11 * time.Second)
		require.Equal(t, "b a", s.after(0))
	})
}

func TestTimersArriveWhileTheStoreRefusesPuts(t *testing.T) {
	var used atomic.Int64
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("a", time.Second))
		_, err := s.Put(t.Context(), &message.Message{Topic: names.TimerDoneTopic})
		require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
		used.Store(99)
		pass(2 * time.Minute)
		require.ErrorIs(t, s.Err(), rocketstore.ErrDiskFull)
		require.Equal(t, "a", s.after(time.Second))
	}, func(o *rocketstore.Options) {
		o.Retention.RefuseRatio = 0.9
		o.Retention.Usage = func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: used.Load(), Total: 100}, nil }
	})
}

func TestTakeoverDeliversEachTimerOfRocketMQOnce(t *testing.T) {
	longtest.Only(t)
	for _, name := range []string{"timer-waiting-5.3.3", "default-5.5.0", "rocksdbstore-5.5.0"} {
		for _, checkpoint := range []string{"kept", "lost", "far ahead"} {
			synctest.Test(t, func(t *testing.T) {
				dir := golden.UnpackMode(t, name)
				file := filepath.Join(dir, "config", "timercheck")
				switch checkpoint {
				case "lost":
					require.NoError(t, os.Remove(file))
				case "far ahead":
					b, err := os.ReadFile(file)
					require.NoError(t, err)
					binary.BigEndian.PutUint64(b, 1_850_000_000_000)
					require.NoError(t, os.WriteFile(file, b, 0o600))
				}
				var want, got []string
				for _, hold := range []bool{true, false, false} {
					s := open(t, dir, &rocketstore.Options{HoldDelayed: hold, Now: func() int64 { return 1_900_000_000_000 }})
					pass(time.Second)
					want, got = timerKeys(t, s)
					require.Equal(t, hold, len(got) < len(want), name)
					require.NoError(t, s.Close(t.Context()))
				}
				require.ElementsMatch(t, want, got, name)
			})
		}
	}
}

// timerKeys returns the unique keys of the timers that are not recalled, and those of the delivered copies.
func timerKeys(t *testing.T, s *rocketstore.Store) (sent, arrived []string) {
	for r, err := range (*assembly.Store)(s).Records(0) {
		require.NoError(t, err)
		m := r.Message()
		switch key := m.Property("UNIQ_KEY"); {
		case m.Property(timerindex.PropertyRecall) != "":
			sent = slices.DeleteFunc(sent, func(other string) bool { return other == key })
		case m.Topic == names.TimerTopic && !slices.Contains(sent, key):
			sent = append(sent, key)
		case m.Topic != names.TimerTopic && m.Property(timerindex.PropertyOut) != "":
			arrived = append(arrived, key)
		}
	}
	return sent, arrived
}

// RocketMQ accepts such a half message, so a store may inherit one.
func TestAHalfMessageWithATimeWaitsAfterItsCommit(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		m := transactional(t, "a")
		m.SetDeliverAt(time.UnixMilli(s.clock.Load()).Add(time.Hour))
		prepared, err := putAgain(t.Context(), s.Store, m)
		require.NoError(t, err)
		commit(t, s.Store, prepared)
		s.kill()
		require.Empty(t, s.after(time.Minute))
		require.Equal(t, "a", s.after(time.Hour))
	})
}

func TestAFarTimerIsRecalledAfterTheClockWentBack(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("a", 10*timerYear, "UNIQ_KEY", "K"))
		s.after(-timerYear)
		s.put(s.timed("0", 11*timerYear, timerindex.PropertyRecall, "K"))
		require.Empty(t, s.after(12*timerYear))
	})
}
