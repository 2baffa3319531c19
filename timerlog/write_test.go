package timerlog_test

import (
	"errors"
	"math"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/timerlog"
)

const (
	day = 86_400_000
	now = (1486*timerlog.WheelSlots + 100) * 1000 // slot 100
)

// queue holds the delivery time of each record of a timer queue. Record n is at physical offset 100 n.
type queue []int64

func (q queue) timer(n int64) timerlog.Timer {
	return timerlog.Timer{QueueOffset: n, PhysicalOffset: 100 * n, Size: 100, Out: q[n]}
}

func (q queue) state(waiting ...int64) timerlog.State {
	end := int64(len(q))
	s := timerlog.State{Now: now + 300, Earliest: math.MaxInt64, First: end, End: end, Newest: q.timer(end - 1)}
	for _, n := range waiting {
		s.First, s.Earliest = min(s.First, n), min(s.Earliest, q[n])
	}
	s.Waiting = func(yield func(timerlog.Timer, error) bool) {
		for _, n := range waiting {
			if !yield(q.timer(n), nil) {
				return
			}
		}
	}
	return s
}

// delivered is a model of RocketMQ. It returns the records that a broker delivers if it starts on the files now.
func (q queue) delivered(t *testing.T, fsys mappedfile.FS) (records []int64) {
	t.Helper()
	c, err := timerlog.ReadCheckpoint(fsys)
	require.NoError(t, err)
	units, last, next := make(map[int64]timerlog.Unit), make(map[int64]int64), c.QueueOffset
	_, err = timerlog.ScanLog(fsys, func(at int64, u timerlog.Unit) error {
		units[at], last[u.SlotTime()], next = u, at, c.QueueOffset
		if u.Size > 0 {
			next = u.PhysicalOffset/100 + 1
		}
		return nil
	})
	require.NoError(t, err)
	for time, at := range last {
		if slot, err := timerlog.ReadSlot(fsys, time/c.Shape.Precision); !errors.Is(err, os.ErrNotExist) {
			require.NoError(t, err)
			require.Equal(t, []int64{time, at}, []int64{slot.Tick * c.Shape.Precision, slot.Last}, "the wheel belongs to the log")
		}
		for ; at >= 0 && time >= max(c.ReadTime, now-7*day); at = units[at].Previous {
			n := units[at].PhysicalOffset / 100
			require.Equal(t, time < q[n], units[at].Magic&timerlog.MagicRoll != 0)
			require.LessOrEqual(t, time, q[n])
			records = append(records, n)
		}
	}
	for n := min(next, c.MasterQueueOffset); n < int64(len(q)); n++ {
		records = append(records, n)
	}
	slices.Sort(records)
	return records
}

func openDir(t testing.TB, dir string) mappedfile.FS {
	t.Helper()
	return ostest.OpenDir(t, dir, nil)
}

func setShape(t *testing.T, fsys mappedfile.FS, fileSize, precision int64) {
	t.Helper()
	require.NoError(t, timerlog.WriteCheckpoint(fsys, timerlog.Checkpoint{Own: true, Shape: timerlog.Shape{FileSize: fileSize, Precision: precision}}))
}

func TestRocketMQDeliversExactlyTheWaitingTimers(t *testing.T) {
	q := queue{now - day, now - 1000, now, now + 1000, now + 1000, now + 2*day, now + 3650*day, now + 14*day + 1000, now + 5000}
	fsys := openDir(t, t.TempDir())
	setShape(t, fsys, 200, 1000)
	for _, waiting := range [][]int64{{0, 1, 2, 3, 4, 5, 6, 7, 8}, {1, 4, 6}, nil, {8}} {
		require.NoError(t, timerlog.Write(fsys, q.state(waiting...)))
		require.Equal(t, waiting, q.delivered(t, fsys))
	}
	gone := q.state(3)
	gone.Newest = timerlog.Timer{}
	require.NoError(t, timerlog.Write(fsys, gone))
	require.Equal(t, []int64{3}, q.delivered(t, fsys))
}

func TestLongOverdueTimersAreLeftToTheQueue(t *testing.T) {
	q := queue{now, now + 1000, now - 14*day + 2000, now + 3000} // the slot before record 2 shares its place with record 1
	fsys := openDir(t, t.TempDir())
	require.NoError(t, timerlog.Write(fsys, q.state(1, 2, 3)))
	require.Equal(t, []int64{1, 2, 3}, q.delivered(t, fsys))
}

func TestWriteKeepsTheShapeOfRocketMQsFiles(t *testing.T) {
	q := queue{now + 200, now + day}
	fsys := openDir(t, t.TempDir())
	setShape(t, fsys, 520, 200)
	require.NoError(t, timerlog.Write(fsys, q.state(0)))
	require.NoError(t, timerlog.WriteCheckpoint(fsys, timerlog.Checkpoint{ReadTime: now, DataVersion: [3]int64{0, 0, 7}}))
	require.NoError(t, timerlog.Write(fsys, q.state(0, 1)))
	c, err := timerlog.ReadCheckpoint(fsys)
	require.NoError(t, err)
	require.Equal(t, timerlog.Checkpoint{
		ReadTime: now, LogEnd: 104, QueueOffset: 2, MasterQueueOffset: 2, DataVersion: [3]int64{0, 0, 7}, Own: true, Shape: timerlog.Shape{FileSize: 520, Precision: 200},
	}, c)
	require.Equal(t, []int64{0, 1}, q.delivered(t, fsys))
}

// shortWheel keeps the wheel at one page, so that images of the disk are cheap.
func shortWheel(fsys mappedfile.FS) mappedfile.FS {
	return faultfs.On(fsys, faultfs.Truncate, func(c faultfs.Call) error {
		c.N = min(c.N, mappedfile.PageSize)
		return c.Do()
	})
}

// writtenOnce returns a disk with the files for the first six records of the returned queue.
func writtenOnce(t *testing.T) (*crashfs.FS, queue) {
	t.Helper()
	q, inner := queue{now, now + 1000, now + 2000, now + 1000, now + 3000, now, now + 4000, now + 2000}, memfs.New()
	setShape(t, inner, 130, 1000)
	require.NoError(t, timerlog.Write(shortWheel(inner), q[:6].state(0, 1, 2, 3, 4, 5)))
	return crashfs.New(inner), q
}

func TestPowerCutAtEveryStepLosesNoTimer(t *testing.T) {
	waiting := []int64{2, 4, 6}
	for steps, done := 0, false; !done; steps++ {
		disk, q := writtenOnce(t)
		disk.CrashAfter(steps)
		err := timerlog.Write(shortWheel(disk), q.state(waiting...))
		if done = err == nil; !done {
			require.ErrorIs(t, err, crashfs.ErrCrashed)
		}
		for image := range disk.Images(20) {
			require.Subset(t, q.delivered(t, image.FS), waiting, "step %d: %s", steps, image.Text)
			if !done {
				require.NoError(t, timerlog.Write(shortWheel(image.FS), q.state(waiting...)))
			}
			require.Equal(t, waiting, q.delivered(t, image.FS), "step %d: %s", steps, image.Text)
		}
	}
}

func TestFailedWriteKeepsTheOldFiles(t *testing.T) {
	for text, spoil := range map[string]func(*crashfs.FS, *timerlog.State){
		syscall.ENOSPC.Error(): func(disk *crashfs.FS, _ *timerlog.State) { disk.Fail(crashfs.OpWrite, "timerwheel*", syscall.ENOSPC) },
		"is due at":            func(_ *crashfs.FS, s *timerlog.State) { s.Earliest++ },
		"has queue offset 2":   func(_ *crashfs.FS, s *timerlog.State) { s.First++ },
		"first queue offset":   func(_ *crashfs.FS, s *timerlog.State) { s.First = -1 },
		"unreadable": func(_ *crashfs.FS, s *timerlog.State) {
			s.Waiting = func(yield func(timerlog.Timer, error) bool) { yield(timerlog.Timer{}, errors.New("unreadable")) }
		},
	} {
		disk, q := writtenOnce(t)
		s := q.state(2, 4, 6)
		spoil(disk, &s)
		require.ErrorContains(t, timerlog.Write(shortWheel(disk), s), text)
		require.Equal(t, []int64{0, 1, 2, 3, 4, 5, 6, 7}, q.delivered(t, disk))
		entries, err := disk.ReadDir(".")
		require.NoError(t, err)
		require.Len(t, entries, 3, "no temporary file stays")
	}
}

// many returns n timers that are spread over the given seconds.
func many(n, seconds int64) timerlog.State {
	return timerlog.State{Now: now, Earliest: now, End: n, Waiting: func(yield func(timerlog.Timer, error) bool) {
		for i := range n {
			if !yield(timerlog.Timer{QueueOffset: i, PhysicalOffset: 100 * i, Size: 100, Out: now + i%seconds*1000}, nil) {
				return
			}
		}
	}}
}

func TestWriteAllocatesNothingPerTimer(t *testing.T) {
	fsys := openDir(t, t.TempDir())
	require.Less(t, testing.AllocsPerRun(1, func() { require.NoError(t, timerlog.Write(fsys, many(50_000, 600))) }), 2000.0)
}

func BenchmarkWrite(b *testing.B) {
	for name, n := range map[string]int64{"ten": 10, "million": 1e6} {
		b.Run(name, func(b *testing.B) {
			fsys := openDir(b, b.TempDir())
			b.ReportAllocs()
			for b.Loop() {
				require.NoError(b, timerlog.Write(fsys, many(n, 3*86400)))
			}
		})
	}
}
