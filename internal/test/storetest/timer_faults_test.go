package storetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

func TestTimerThatAnOpeningSkipsIsNoLongerCounted(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		const bodyAt = 88
		s.put(s.timed("a", time.Hour))
		offset := s.put(s.timed("b", time.Hour))
		s.put(s.timed("c", time.Hour))
		s.restart()
		require.NoError(t, s.Abandon())
		f, err := s.disk.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("X"), offset+bodyAt)
		require.NoError(t, errors.Join(err, f.Close(), s.disk.Remove(derive.CheckpointFile)))
		s.opts.Recovery.OnDamage = recovery.Skip
		s.Store = open(t, "", s.opts)
		require.EqualValues(t, 2, s.Stats().Timers)
		require.Equal(t, "a c", s.after(time.Hour))
	})
}

func TestMemberThatHoldsTimersKeepsAnOverdueOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &agreeingGroup{next: map[string]int64{}, changes: make(chan string, 100)}
		var err error
		g.machine, err = grouptest.Open(t.Context(), "", &rocketstore.Options{
			FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 200, NoIndex: true, HoldDelayed: true,
			Retention: rocketstore.Retention{NoKeptFiles: true},
		}, g)
		require.NoError(t, err)
		s := (*rocketstore.Store)(g.machine)
		defer func() { require.NoError(t, s.Close(context.Background())) }()
		for range 2 {
			_, err := s.Put(t.Context(), with(&message.Message{Topic: "T", Body: make([]byte, 2500)}, message.PropertyTimerDelayMillis, "1"))
			require.NoError(t, err)
		}
		pass(time.Second)
		done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		require.Equal(t, rocketstore.Owed{Delayed: 1}, done.Kept)
	})
}

func TestStagedRecallEndsItsTimer(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.put(s.timed("a", time.Millisecond, message.PropertyUniqueKey, "K"))
		s.after(0)
		s.put(s.timed("recall", time.Millisecond, "TIMER_DEL_UNIQKEY", "K"))
		require.Empty(t, s.after(time.Millisecond))
	}, func(o *rocketstore.Options) { o.Write = mappedfile.Staged })
}

func TestCancelTimerDoesNotWaitForARecordWhoseSyncHasFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(memfs.New())
		s := alarms{newBatcher(t, func(o *rocketstore.Options) { o.FS, o.Sync = disk, rocketstore.SyncGroup })}
		defer func() { _ = s.Abandon() }() // the disk has failed
		s.put(s.timed("a", time.Hour))     // or creating the segment may fail instead
		synctest.Wait()
		_, offset := s.Bounds()
		disk.Fail(crashfs.OpSync, "", syscall.EIO)
		_, err := s.Put(t.Context(), s.timed("b", time.Hour))
		require.ErrorIs(t, err, syscall.EIO)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, s.CancelTimer(ctx, offset), syscall.EIO)
		require.NoError(t, ctx.Err())
	})
}

func TestCancelTimerDoesNotCallAnUnreadableTimerAbsent(t *testing.T) {
	for n := range int32(12) {
		var left atomic.Int32 // the open at which it reaches 0 fails, and so does the next
		files := faultfs.On(memfs.New(), faultfs.Open, func(c faultfs.Call) error {
			if now := left.Add(-1); now == 0 || now == -1 {
				return syscall.EMFILE
			}
			return c.Do()
		})
		left.Store(-1)
		withAlarms(t, func(t *testing.T, s alarms) {
			offset := s.put(s.timed("a", time.Hour))
			s.put(msg("T", 0, "plain", "", ""))
			s.after(0)
			left.Store(n + 1)
			require.NotErrorIs(t, s.CancelTimer(t.Context(), offset), rocketstore.ErrNotFound)
			left.Store(-1)
			s.after(0)
		}, func(o *rocketstore.Options) { o.FS, o.MaxMapped = files, 1 })
	}
}

// drainEpoch is the time in ms at which a drainer's clock starts.
const drainEpoch = 1_700_000_000_000

// drainer is the task of a victim that delivers timers, while retention copies the others into kept files.
type drainer struct {
	From, To int64 // its clock runs between them, in ms after drainEpoch
	Keep     int64 // physical offset from which the log has deliveries that the test has not seen

	passed atomic.Int64
}

func (d *drainer) options() *rocketstore.Options {
	return &rocketstore.Options{
		SegmentSize: 1 << 18, QueueSegmentSize: 40_000, NoIndex: true,
		Now: func() int64 { return drainEpoch + min(d.To, d.From+d.passed.Add(20)) },
	}
}

func (d *drainer) run(s *rocketstore.Store, l *ledger) (err error) {
	for err == nil {
		if start, _ := s.Bounds(); start+s.Layout().SegmentSize <= d.Keep {
			_, err = s.Expire(context.Background(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 1})
		} else {
			time.Sleep(time.Millisecond)
		}
		err = errors.Join(err, l.record(entry{What: "idle"}))
	}
	return err
}

// countTimers asks again if a busy machine makes the count take too long.
func countTimers(s *rocketstore.Store) int64 {
	for {
		if stats := s.Stats(); !stats.Stale {
			return stats.Timers
		}
	}
}

func TestKilledStoreDeliversEachTimerOnceWhileRetentionKeepsThem(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const total, kills = 30_000, 12
	d := &drainer{}
	v := &victim{Dir: golden.TempDir(t), Drain: d}
	s := open(t, v.Dir, v.options())
	for _, i := range rand.Perm(total) {
		m := &message.Message{Topic: "T", Body: []byte(strconv.Itoa(i))}
		m.SetDeliverAt(time.UnixMilli(drainEpoch + 1 + int64(i)))
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	_, d.Keep = s.Bounds()
	require.NoError(t, s.Close(t.Context()))

	arrived, hadKept := int64(0), false
	collect := func() {
		waiting := countTimers(s)
		for r, err := range s.Messages("T", 0, arrived) {
			require.NoError(t, err)
			require.Equal(t, strconv.FormatInt(arrived, 10), string(r.Body))
			require.Greater(t, r.StoreTimestamp, drainEpoch+arrived, "it is early")
			arrived++
		}
		files, err := filepath.Glob(filepath.Join(v.Dir, "commitlog", "kept-*"))
		require.NoError(t, err)
		hadKept = hadKept || len(files) > 0
		require.EqualValues(t, total, arrived+waiting, "%d wait", waiting)
	}
	for round := range int64(kills) {
		d.From, d.To, v.patience = d.To, total*(round+1)/(kills+1), rand.N(10*time.Millisecond)
		v.kill(t, 1+int(round%4))
		if round%3 == 2 { // otherwise the next victim recovers the store
			o := v.options()
			o.HoldDelayed = true
			s = open(t, v.Dir, o)
			collect()
			_, d.Keep = s.Bounds()
			require.NoError(t, s.Abandon())
		}
	}
	t.Logf("the victims delivered %d timers", arrived)
	require.True(t, hadKept)

	d.From, d.To = total, total
	s = open(t, v.Dir, v.options())
	require.Eventually(t, func() bool { // a delivery stops counting before its sync lets readers see it
		q, _ := s.Queue("T", 0)
		return countTimers(s) == 0 && q.Max >= total
	}, time.Minute, 10*time.Millisecond)
	collect()
}

func TestASecondCancelTimerDoesNotHideADoneListThatIsNotWritten(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := alarms{newBatcher(t, func(o *rocketstore.Options) { o.FS, o.Write = disk, mappedfile.Staged })}
	defer func() { _ = s.Abandon() }() // the disk has failed
	offset := s.put(s.timed("a", time.Hour))
	require.NoError(t, s.Sync())
	require.EqualValues(t, 1, s.Stats().Timers)
	disk.Fail(crashfs.OpWrite, "*commitlog*", syscall.ENOSPC)
	disk.Fail(crashfs.OpWrite, "commitlog/*", syscall.ENOSPC)
	for range 2 {
		require.ErrorIs(t, s.CancelTimer(t.Context(), offset), syscall.ENOSPC)
	}
}
