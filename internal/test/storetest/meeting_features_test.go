package storetest

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// The simulation found the faults of this file. Its seeds change with each new operation, so each fault has a test here.

type noProducer struct{}

func (noProducer) Check(context.Context, rocketstore.CheckRequest) error {
	return rocketstore.ErrNoProducer
}

func TestCheckWithoutAProducerLeavesOneOpenTransaction(t *testing.T) {
	for _, mode := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Staged} {
		synctest.Test(t, func(t *testing.T) {
			o, _ := smallStoreOptions("4.9")
			o.Write, o.Checks = mode, rocketstore.Checks{Checker: noProducer{}}
			s := open(t, "", o)
			m := transactional(t, "paid")
			m.Properties = m.Properties.Delete(message.PropertyUniqueKey)
			_, err := s.Put(t.Context(), m)
			require.NoError(t, err)
			pass(90 * time.Second)
			require.Len(t, openSet(t, s), 1)
			require.NoError(t, s.Close(t.Context()))
		})
	}
}

func TestStagedTransactionEndsAtOnce(t *testing.T) {
	eachEngine(t, func(t *testing.T, line string) {
		o, _ := smallStoreOptions(line)
		o.Write = mappedfile.Staged
		s := open(t, "", o)
		res, err := s.Put(t.Context(), transactional(t, "paid"))
		require.NoError(t, err)
		commit(t, s, res)
	})
}

// repaired runs a repair on a closed store.
func repaired(t *testing.T, fsys mappedfile.FS, run func(*repair.Repair) (*repair.Journal, error)) {
	t.Helper()
	r, err := repair.Open(fsys)
	require.NoError(t, err)
	_, err = run(r)
	require.NoError(t, err)
	require.NoError(t, r.Close())
}

func TestOldProgressDoesNotHideMessagesAfterACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("4.9")
		s := open(t, "", o)
		leavePending := func(body string) rocketstore.PutResult {
			_, err := s.Put(t.Context(), delayed(t, body, "1"))
			require.NoError(t, err)
			res, err := s.Put(t.Context(), transactional(t, body))
			require.NoError(t, err)
			return res
		}
		noise(t, s, 1)
		_, end := s.Bounds()
		commit(t, s, leavePending("cut"))
		pass(11 * time.Minute)
		require.NoError(t, s.Close(t.Context()))
		repaired(t, o.FS, func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(t.Context(), end) })

		s = open(t, "", o)
		leavePending("new")
		require.NoError(t, s.Abandon())
		s = open(t, "", o)
		require.Len(t, openSet(t, s), 1)
		pass(11 * time.Minute)
		require.Equal(t, []string{"new"}, bodies(t, s, "T", 3))
		require.NoError(t, s.Close(t.Context()))
	})
}

func TestDamageBeforeOlderRecordsIsRefused(t *testing.T) {
	o := small()
	var now atomic.Int64
	o.FS, o.Now = memfs.New(), func() int64 { return 1_800_000_000_000 - now.Add(1) } // the clock goes back
	s := open(t, "", o)
	var second rocketstore.PutResult
	for i := range 4 {
		res, err := s.Put(t.Context(), msg("T", 0, fmt.Sprint("body ", i), "tag", "key"))
		require.NoError(t, err)
		if i == 1 {
			second = res
		}
	}
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, open(t, "", o).Abandon())
	patchSegment(t, o.FS, second.PhysicalOffset+88, "X")
	_, err := rocketstore.Open("", o)
	require.ErrorContains(t, err, "2 good records")
}

func TestSwapKeepsAQueueWhoseMessagesHaveExpired(t *testing.T) {
	dir, o := golden.TempDir(t), small()
	o.Retention.KeepQueues = true
	s := open(t, dir, o)
	_, err := s.Put(t.Context(), msg("T", 0, "old", "tag", "key"))
	require.NoError(t, err)
	noise(t, s, 2)
	_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	require.EqualValues(t, 1, nextOffsetAfterSwap(t, dir, o))
}

// nextOffsetAfterSwap rebuilds and swaps the queues of a closed store, and returns the offset of a new message in T/0.
func nextOffsetAfterSwap(t *testing.T, dir string, o *rocketstore.Options) int64 {
	t.Helper()
	d, err := read.Open(mappedfile.ReadFS(dir, recovery.QueueDir))
	require.NoError(t, err)
	made, fsys := memfs.New(), onHeap(t, dir)
	_, err = rebuild.Run(t.Context(), d, made, rebuild.Options{Queues: true}, func(finding.Finding) {})
	require.NoError(t, err)
	repaired(t, fsys, func(r *repair.Repair) (*repair.Journal, error) { return r.Swap(t.Context(), made) })
	o.FS = fsys
	res, err := open(t, "", o).Put(t.Context(), msg("T", 0, "new", "tag", "key"))
	require.NoError(t, err)
	return res.QueueOffset
}

func TestSegmentThatCannotBeRemovedKeepsItsQueues(t *testing.T) {
	disk, o := crashfs.New(memfs.New()), small()
	o.FS = disk
	s := open(t, "", o)
	_, err := s.Put(t.Context(), msg("T", 0, "old", "tag", "key"))
	require.NoError(t, err)
	noise(t, s, 2)
	disk.Fail(crashfs.OpRemove, "commitlog/*", syscall.EIO)
	_, err = s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.ErrorIs(t, err, syscall.EIO)
	disk.Fail(crashfs.OpRemove, "commitlog/*", nil)
	require.NoError(t, s.Close(t.Context()))
	require.Equal(t, []string{"old"}, bodies(t, open(t, "", o), "T", 0))
}

func TestPowerCutThatTakesTheBlankOfAShortLastSectorOpens(t *testing.T) {
	disk, o := crashfs.New(memfs.New()), small()
	o.FS, o.SegmentSize, o.FlushEvery = disk, 6000, time.Hour
	s := open(t, "", o)
	first, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 5700), "tag", "key"))
	require.NoError(t, err)
	_, err = s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 500), "tag", "key"))
	require.NoError(t, err)
	o.FS = disk.Image(1)
	patchSegment(t, o.FS, int64(first.Size), zeros(8))
	require.Len(t, bodies(t, open(t, "", o), "T", 0), 1)
}

func TestFinishCompletesAMoveThatLeftTwoNames(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	first, err := s.Put(t.Context(), msg("T", 0, "kept", "tag", "key"))
	require.NoError(t, err)
	noise(t, s, 2)
	require.NoError(t, s.Close(t.Context()))
	disk := crashfs.New(o.FS)
	disk.Fail(crashfs.OpSyncDir, "commitlog", syscall.EIO) // after the sync of the new name
	r, err := repair.Open(disk)
	require.NoError(t, err)
	_, err = r.Cut(t.Context(), int64(first.Size))
	require.ErrorIs(t, err, syscall.EIO)

	o.FS = disk.Image(0)
	repaired(t, o.FS, (*repair.Repair).Finish)
	s = open(t, "", o)
	require.EqualValues(t, first.Size, s.Report().LogEnd)
}

func TestSwapKeepsAQueueThatATruncationHasEmptied(t *testing.T) {
	dir, o := golden.TempDir(t), small()
	o.HoldDelayed, o.QueueSegmentSize = true, 60
	s := open(t, dir, o)
	put := func() rocketstore.PutResult {
		res, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "key"))
		require.NoError(t, err)
		return res
	}
	for range 3 {
		put()
	}
	noise(t, s, 3)
	last := put()
	require.NoError(t, s.WaitDispatched(t.Context(), last.PhysicalOffset+int64(last.Size)))
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 2 * 8192})
	require.NoError(t, err)
	require.NoError(t, s.Truncate(t.Context(), last.PhysicalOffset))
	require.NoError(t, s.Close(t.Context()))
	require.Equal(t, last.QueueOffset, nextOffsetAfterSwap(t, dir, o))
}

func TestReaderGoesOnWhenTheRestOfARecordArrives(t *testing.T) {
	o := small()
	o.FS = memfs.New()
	s := open(t, "", o)
	var raw []byte
	for range 2 {
		res, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 300), "tag", "key"))
		require.NoError(t, err)
		b, err := (*assembly.Store)(s).RawAt(res.PhysicalOffset)
		require.NoError(t, err)
		raw = append(raw, b...)
	}
	o.FS = memfs.New()
	replica, cut := open(t, "", forCopying(o)), len(raw)-100
	require.NoError(t, (*assembly.Store)(replica).AppendRaw(t.Context(), 0, raw[:cut]))
	read := 0
	for _, err := range (*assembly.Store)(replica).Records(0) {
		require.NoError(t, err)
		read++
		if read == 1 {
			require.NoError(t, (*assembly.Store)(replica).AppendRaw(t.Context(), int64(cut), raw[cut:]))
		}
	}
	require.Equal(t, 2, read)
}

// The clock stands still here, so the times in the checkpoint file seem to cover every record.
func TestKeysSurviveAKillAfterTheCheckpointsSegmentHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := smallStoreOptions("3.1")
		o.Recovery.VerifyBytes = 1
		s := open(t, "", o)
		put := func(key string) {
			_, err := s.Put(t.Context(), msg("T", 0, key, "tag", key))
			require.NoError(t, err)
			for range 4 {
				_, err = s.Put(t.Context(), &message.Message{Topic: "Noise", Body: make([]byte, 3500)})
				require.NoError(t, err)
			}
		}
		put("first")
		require.Len(t, bodies(t, s, "T", 0), 1) // waits for dispatch
		require.NoError(t, s.Checkpoint(t.Context()))
		put("second")
		put("wanted")
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Files: 2})
		require.NoError(t, err)
		require.NoError(t, s.Abandon())

		var found []string
		for r, err := range open(t, "", o).Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "wanted"}) {
			require.NoError(t, err)
			found = append(found, string(r.Body))
		}
		require.Equal(t, []string{"wanted"}, found)
	})
}

// A record begins with the zeros of its size, so it stays whole if only those bytes were in a lost sector.
func TestPowerCutThatTakesASectorWithTheFirstByteOfARecordOpens(t *testing.T) {
	for _, inside := range []int{1, 2, 3} {
		disk, o := crashfs.New(memfs.New()), small()
		o.FS, o.FlushEvery = disk, time.Hour
		s := open(t, "", o)
		put := func(size int) rocketstore.PutResult {
			res, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", size), "tag", "key"))
			require.NoError(t, err)
			return res
		}
		overhead := put(0).Size
		put(1024 - inside - 2*overhead)
		require.EqualValues(t, 1024-inside, put(1).PhysicalOffset)
		o.FS = disk.Image(1)
		patchSegment(t, o.FS, 512, zeros(512))
		require.Len(t, bodies(t, open(t, "", o), "T", 0), 1)
	}
}

func TestPutAgainRefusesZerosThatLeaveNoRoomForTheirChecksum(t *testing.T) {
	o, _ := smallStoreOptions("4.9")
	m := &message.Message{Topic: "T", Body: make([]byte, 7000), Properties: message.Properties("blob\x01" + zeros(1080))}
	s := open(t, "", o)
	_, err := putAgain(t.Context(), s, m)
	require.ErrorIs(t, err, rocketstore.ErrMessageIllegal)
	m.Properties = message.Properties("blob\x01" + strings.Repeat("v", 1080))
	_, err = putAgain(t.Context(), s, m)
	require.NoError(t, err)
}

func TestRecordInTheBodyOfATornRecordIsNotAMessage(t *testing.T) {
	const bodyAt = 88
	o, _ := smallStoreOptions("4.9")
	s := open(t, "", o)
	first, err := s.Put(t.Context(), msg("T", 0, "kept", "tag", "key"))
	require.NoError(t, err)
	inner := commitlog.Record{
		Magic: commitlog.MagicV1, QueueOffset: 9, PhysicalOffset: int64(first.Size + bodyAt), StoreTimestamp: first.StoreTimestamp, Topic: []byte("T"),
	}
	torn, err := s.Put(t.Context(), msg("T", 0, string(inner.AppendTo(nil))+"more", "tag", "key"))
	require.NoError(t, err)
	require.NoError(t, s.Abandon())
	written := bodyAt + inner.EncodedSize()
	patchSegment(t, o.FS, torn.PhysicalOffset+int64(written), zeros(torn.Size-written))
	require.Equal(t, []string{"kept"}, bodies(t, open(t, "", o), "T", 0))
}

func TestFillerOfAnEmptiedLevelPointsToARecordWhenTheLogEndsWithABlank(t *testing.T) {
	dir, o := golden.TempDir(t), small()
	o.HoldDelayed = true
	s := open(t, dir, o)
	noise(t, s, 2)
	res, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("later"), Properties: "DELAY\x011"})
	require.NoError(t, err)
	noise(t, s, 1)
	require.NoError(t, s.Close(t.Context()))
	fsys, err := storedir.Place{Dir: dir}.OpenFS(false)
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	flipBit(t, fsys, "commitlog/"+mappedfile.SegmentName(8192), res.PhysicalOffset-8192+88)
	repaired(t, fsys, func(r *repair.Repair) (*repair.Journal, error) { return r.Skip(t.Context()) })
	require.NoError(t, open(t, dir, o).Close(t.Context()))
	repaired(t, fsys, func(r *repair.Repair) (*repair.Journal, error) { return r.Cut(t.Context(), o.SegmentSize) })
	require.NoError(t, open(t, dir, o).Close(t.Context()))

	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		require.NotEqual(t, finding.Error, f.Severity, f.Text)
	}
}

func TestInterruptedSkipOfTheMessageBeforeAGapIsFinished(t *testing.T) {
	disk, o := crashfs.New(memfs.New()), small()
	o.FS, o.Recovery.OnDamage = disk, recovery.Skip
	s := open(t, "", o)
	noise(t, s, 1)
	var at []int64
	for _, body := range []string{"a", "b", "c"} {
		res, err := s.Put(t.Context(), msg("T", 0, body, "tag", "key"))
		require.NoError(t, err)
		at = append(at, res.PhysicalOffset)
	}
	require.Len(t, bodies(t, s, "T", 0), 3)
	require.NoError(t, s.Abandon())
	patchSegment(t, disk, at[1]+88, "X")
	require.NoError(t, open(t, "", o).Abandon())

	patchSegment(t, disk, at[0]+88, "X")
	disk.Fail(crashfs.OpCreate, "index/*", syscall.EIO) // after the damage is overwritten, before the queue is repaired
	_, err := rocketstore.Open("", o)
	require.ErrorIs(t, err, syscall.EIO)
	disk.Fail(crashfs.OpCreate, "index/*", nil)
	require.Equal(t, []string{"c"}, bodies(t, open(t, "", o), "T", 0))
}

func TestSkipWhoseSyncFailsIsDoneAgain(t *testing.T) {
	disk, o := crashfs.New(memfs.New()), small()
	o.FS, o.Recovery.OnDamage = disk, recovery.Skip
	s := open(t, "", o)
	noise(t, s, 2)
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, open(t, "", o).Abandon())
	patchSegment(t, disk, 88, "X")
	require.NoError(t, disk.SyncAll())

	failSyncs := func(err error) {
		disk.Fail(crashfs.OpSync, "commitlog/"+mappedfile.SegmentName(0), err)
		disk.Fail(crashfs.OpSyncRange, "commitlog/"+mappedfile.SegmentName(0), err)
	}
	failSyncs(syscall.EIO)
	_, err := rocketstore.Open("", o)
	require.ErrorIs(t, err, syscall.EIO)
	failSyncs(nil)
	open(t, "", o)
	o.FS, o.Recovery.OnDamage = disk.Image(0), recovery.Refuse
	require.Len(t, bodies(t, open(t, "", o), "Noise", 0), 3)
}

func TestGetReturnsRecordsOrAnErrorButNotBoth(t *testing.T) {
	disk, o := crashfs.New(memfs.New()), small()
	o.FS, o.QueueSegmentSize, o.MaxMapped = disk, 64*20, 1
	s := open(t, "", o)
	for range 200 {
		_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "key"))
		require.NoError(t, err)
	}
	require.Len(t, bodies(t, s, "T", 0), 200)
	require.NoError(t, s.Checkpoint(t.Context()))
	disk.Fail(crashfs.OpOpen, "consumequeue/T/0/"+mappedfile.SegmentName(o.QueueSegmentSize), syscall.EIO)

	res, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Max: 100})
	require.NoError(t, err)
	require.Len(t, res.Records, 64)
	res.Release()
	res, err = s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: res.Next})
	require.ErrorIs(t, err, syscall.EIO)
	require.EqualValues(t, 64, res.Next)
}

func TestQueueThatAFullDiskKeepsFromItsReplayIsNotTakenForLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, o := crashfs.New(memfs.New()), small()
		o.FS, o.FlushEvery = disk, time.Hour
		s := open(t, "", o)
		noise(t, s, 1)
		put := func(body string) {
			_, err := s.Put(t.Context(), msg("T", 0, body, "tag", "key"))
			require.NoError(t, err)
		}
		put("read")
		put("unread")
		s.SetConsumerOffset("T", "group", 0, 1)
		require.NoError(t, s.SaveConsumerOffsets())

		disk = crashfs.New(disk.Image(0))
		disk.Fail(crashfs.OpMkdir, "consumequeue/*/*", syscall.ENOSPC)
		o.FS = disk
		s = open(t, "", o)
		disk.Fail(crashfs.OpMkdir, "consumequeue/*/*", nil)
		pass(time.Second)
		put("new")
		require.Equal(t, []string{"read", "unread", "new"}, bodies(t, s, "T", 0))
	})
}
