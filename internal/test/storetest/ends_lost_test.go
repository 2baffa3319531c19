package storetest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

const unitsPerFile = 80_000

// withExpiredQueue returns a store that has deleted all messages of T/0, after the group G read them. The queue ends at next.
func withExpiredQueue(t *testing.T, dir string, next int64) *rocketstore.Store {
	t.Helper()
	o := small()
	o.QueueSegmentSize = unitsPerFile * consumequeue.UnitSize
	o.Retention.KeepQueues = true // as between two sweeps, only the queue's file shows its end
	s := open(t, dir, forCopying(o))
	// The store continues a log that had room for all the messages.
	start := (next*commitlog.MinRecordSize/o.SegmentSize + 1) * o.SegmentSize
	last := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), PhysicalOffset: start, QueueOffset: next - 1, StoreTimestamp: 1}
	require.NoError(t, (*assembly.Store)(s).AppendRaw(t.Context(), start, last.AppendTo(nil)))
	for range 2 {
		_, err := s.Put(t.Context(), msg("Other", 0, stepBody(0, 7000), "", ""))
		require.NoError(t, err)
	}
	require.Len(t, bodies(t, s, "Other", 0), 2)
	s.SetConsumerOffset("T", "G", 0, next)
	s.SetConsumerOffset("T", "wild", 0, 1<<30)
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, errors.Join(err, s.Checkpoint(t.Context())))
	require.Greater(t, expired.LogStart, start)
	return s
}

// The log cannot rebuild a queue whose messages have expired. If it began again at 0, its groups would miss new messages.
func TestAnExpiredQueueThatIsLostContinuesAfterItsGroups(t *testing.T) {
	harms := map[string]func(t *testing.T, file string){
		"its topic": func(t *testing.T, file string) { remove(t, filepath.Dir(filepath.Dir(file))) },
		"its file":  remove,
		"its units": func(t *testing.T, file string) { writeAt(t, file, 0, make([]byte, unitsPerFile*consumequeue.UnitSize)) },
	}
	for name, harm := range harms {
		for length, next := range map[string]int64{"short": 5, "long": unitsPerFile + 70_000} {
			for _, stop := range []string{"closed", "killed"} {
				t.Run(name+", "+length+", "+stop, func(t *testing.T) {
					dir := golden.TempDir(t)
					s := withExpiredQueue(t, dir, next)
					if stop == "killed" {
						require.NoError(t, s.Abandon())
					} else {
						require.NoError(t, s.Close(t.Context()))
					}
					files, err := filepath.Glob(filepath.Join(dir, "consumequeue", "T", "0", "*"))
					require.NoError(t, err)
					require.Len(t, files, 1)
					harm(t, files[0])
					for range 2 { // before and after a recovery
						lag := lagOfG(t, os.DirFS(dir))
						require.Equal(t, [2]int64{next, 0}, [2]int64{lag.End, lag.Lag})
						for _, o := range []*rocketstore.Options{{ReadOnly: true}, nil} {
							s := open(t, dir, o)
							info, _ := s.Queue("T", 0)
							require.NoError(t, s.Close(t.Context()))
							require.Equal(t, next, info.Max)
						}
					}
					requireWritersEnd(t, open(t, dir, nil), next)
				})
			}
		}
	}
}

// A store that starts anew without its log and its queues believes that the groups have read something.
func TestGroupsMissNothingAfterTheLogAndTheQueuesAreLost(t *testing.T) {
	for _, c := range []struct {
		name            string
		next            int64
		killed, hasNote bool
	}{{"closed", 5, false, true}, {"killed", 5, true, true}, {"long", unitsPerFile + 70_000, false, true}, {"without the marker", 5, false, false}} {
		t.Run(c.name, func(t *testing.T) {
			dir := golden.TempDir(t)
			s := withExpiredQueue(t, dir, c.next)
			if c.killed {
				require.NoError(t, s.Abandon())
			} else {
				require.NoError(t, s.Close(t.Context()))
			}
			remove(t, filepath.Join(dir, "commitlog"))
			remove(t, filepath.Join(dir, "consumequeue"))
			o := small()
			o.QueueSegmentSize = 0
			o.Recovery.StartAnew = true
			if !c.hasNote {
				remove(t, filepath.Join(dir, "config", "rocketstore.json"))
			}
			require.NoError(t, open(t, dir, o).Abandon())
			requireWritersEnd(t, open(t, dir, nil), c.next)
		})
	}
}

// killedWithDamagedEnd leaves a killed store with five messages in T/0. The last one is damaged.
func killedWithDamagedEnd(t *testing.T) (*rocketstore.Options, *memfs.FS, rocketstore.PutResult) {
	t.Helper()
	o, disk := small(), memfs.New()
	o.FS = unrestarted{disk}
	s := open(t, "", o)
	last := putFive(t, s)[4]
	require.NoError(t, s.Abandon())
	patchIn(t, disk, "commitlog", o.SegmentSize, last.PhysicalOffset+88, "X")
	return o, disk, last
}

// A unit is written after its record, so a kill cannot tear a record that has one.
func TestAKillDoesNotExplainDamageInARecordThatHasAUnit(t *testing.T) {
	o, disk, last := killedWithDamagedEnd(t)
	s := open(t, "", o)
	require.Equal(t, []recovery.Lost{{Topic: "T", From: 4, To: 4, NextReadable: 5}}, s.Report().Lost)
	requireWritersEnd(t, s, 5)
	kept, err := fs.ReadFile(readfs.Of(disk), fmt.Sprintf("lost+found/commitlog/%s.%d", mappedfile.SegmentName(0), last.PhysicalOffset))
	require.NoError(t, err)
	require.Contains(t, string(kept), "Xody")
}

func TestAFullDiskOpensWithoutACopyOfADamagedLastRecord(t *testing.T) {
	o, disk, _ := killedWithDamagedEnd(t)
	disk.Limit(disk.Used())
	s := open(t, "", o)
	require.Contains(t, fmt.Sprint(s.Report().Warnings), "too full for a copy")
	requireReadersEnd(t, s, 4, 5)
}

// crashedWithLostEnd leaves a crashed store with one message in Other/0 and five in T/0. The log lacks the last two.
func crashedWithLostEnd(t *testing.T) (*rocketstore.Options, *memfs.FS) {
	t.Helper()
	o, files := small(), memfs.New()
	o.FS = files
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("Other", 0, "body", "", ""))
	require.NoError(t, err)
	from := putFive(t, s)[3].PhysicalOffset
	_, end := s.Bounds()
	require.NoError(t, s.Abandon())
	patchIn(t, files, "commitlog", o.SegmentSize, from, string(make([]byte, end-from)))
	return o, files
}

// Recovery cuts the units that show the offsets of lost messages. It must save those offsets first.
func TestAnInterruptedRecoveryKeepsTheOffsetsOfLostMessages(t *testing.T) {
	for steps, finished := 0, false; !finished; steps++ {
		o, files := crashedWithLostEnd(t)
		disk := crashfs.New(files)
		disk.CrashAfter(steps)
		o.FS = disk
		if s, err := rocketstore.Open("", o); err == nil {
			finished = len(disk.Events()) < steps
			_ = s.Abandon() // the power may be off
		}
		for image := range uint64(3) {
			o.FS = disk.Image(image)
			s := open(t, "", o)
			info, _ := s.Queue("T", 0)
			require.EqualValues(t, 5, info.Max, "image %d after %d steps", image, steps)
			require.NoError(t, s.Abandon())
		}
	}
}

// roomFromReserve has room for the ends of queues once the store has touched its reserve.
type roomFromReserve struct {
	*crashfs.FS
}

func (d roomFromReserve) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if name == layout.Reserve {
		d.Fail(crashfs.OpCreate, layout.Ends+"*", nil)
	}
	return d.FS.OpenFile(name, flag, perm)
}

func TestAFullDiskThatPostponesTheReplayKeepsTheOffsetsOfLostMessages(t *testing.T) {
	o, files := crashedWithLostEnd(t)
	const other = "consumequeue/Other/0"
	require.NoError(t, errors.Join(files.Remove(other+"/"+mappedfile.SegmentName(0)), files.Remove(other)))
	disk := crashfs.New(files)
	disk.Fail(crashfs.OpMkdir, other, syscall.ENOSPC)
	disk.Fail(crashfs.OpCreate, layout.Ends+"*", syscall.ENOSPC)
	o.FS = roomFromReserve{disk}
	s := open(t, "", o)
	require.Positive(t, s.Stats().Undispatched)
	o.FS = disk.Image(0)
	require.NoError(t, s.Abandon())
	requireWritersEnd(t, open(t, "", o), 5)
}

func TestTruncateAfterAPostponedReplayKeepsTheOffsetsThatAGroupHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, o := memfs.New(), small()
		o.FS, o.HoldDelayed = fsys, true
		s := open(t, "", o)
		var last rocketstore.PutResult
		for range 2 {
			var err error
			last, err = s.Put(t.Context(), msg("Other", 0, "body", "", ""))
			require.NoError(t, err)
		}
		s.SetConsumerOffset("Lost", "g", 0, 5)
		require.NoError(t, s.Close(t.Context()))
		require.NoError(t, safefile.RemoveAll(fsys, recovery.QueueDir))

		disk := crashfs.New(fsys)
		disk.Fail(crashfs.OpTruncate, "", syscall.ENOSPC)
		o.FS = disk
		s = open(t, "", o)
		require.Zero(t, s.Report().Dispatched, "the replay is postponed")
		disk.Fail(crashfs.OpTruncate, "", nil)
		time.Sleep(5 * time.Second)

		require.NoError(t, s.Truncate(t.Context(), last.PhysicalOffset))
		offset, _ := s.ConsumerOffset("Lost", "g", 0)
		require.EqualValues(t, 5, offset)
		put, err := s.Put(t.Context(), msg("Lost", 0, "next", "", ""))
		require.NoError(t, err)
		require.EqualValues(t, 5, put.QueueOffset)
	})
}
