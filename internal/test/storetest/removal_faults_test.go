package storetest

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestTrimReportsAFailedWriteOfItsStagedRecord(t *testing.T) {
	disk := crashfs.New(memfs.New())
	withAlarms(t, func(t *testing.T, s alarms) {
		s.fill("T", 0, 2)
		s.trim("T", 0, 1)
		disk.Fail(crashfs.OpWrite, "", syscall.EIO)
		require.ErrorIs(t, s.Trim(t.Context(), "T", 0, 2), syscall.EIO)
		_ = s.Abandon() // the log has failed
	}, func(o *rocketstore.Options) { o.FS, o.Write = disk, mappedfile.Staged })
}

func TestDeletedQueueStaysDeletedWhenAnotherIsBack(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.fill("T", 1, 1)
		require.NoError(t, s.DeleteTopic(t.Context(), "T"))
		s.fill("T", 0, 100)
		s.trim("T", 0, 99)
		time.Sleep(2 * time.Second)
		require.Positive(t, s.logStart())
		s.offline(func() {})
		_, ok := s.Queue("T", 1)
		require.False(t, ok)
	})
}

func TestCrashBringsBackNoForgottenOffsetOfADeletedTopic(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.SetConsumerOffset("T", "g", 0, 0)
		require.NoError(t, s.SaveConsumerOffsets())
		s.ForgetConsumerOffsets(func(string, string) bool { return true })
		require.NoError(t, s.DeleteTopic(t.Context(), "T"))
		s.kill()
		require.Empty(t, s.ConsumerGroups("T"))
	})
}

func TestCutTakesValuesBackAfterAnUnfinishedDeletion(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := newBatcher(t, func(o *rocketstore.Options) { o.FS = disk })
	s.set("a", "1", "b", "1")
	alarms{s}.expireAll()
	_, end := s.Bounds()
	s.set("a", "2", "b", "-", "c", "2")
	s.fill("T", 0, 30)
	disk.Fail(crashfs.OpRemove, "commitlog/"+mappedfile.SegmentName(s.logStart()), syscall.EIO)
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.ErrorIs(t, err, syscall.EIO)
	s.kill()
	s.requireValues("", "a:2 c:2")
	require.NoError(t, s.Truncate(t.Context(), end))
	s.requireValues("", "a:1 b:1")
}

func TestACutValueStaysAwayWhenTheDeletionIsRepeated(t *testing.T) {
	for _, removed := range [][]string{nil, {"consumequeue"}} {
		s := newBatcher(t)
		s.fill("T", 0, 1)
		_, end := s.Bounds()
		s.set("a", "1")
		s.fill("T", 0, 30)
		s.offline(func() {
			disk := crashfs.New(s.disk)
			disk.Fail(crashfs.OpRemove, "commitlog/"+mappedfile.SegmentName(0), syscall.EIO)
			s.opts.FS = disk
		})
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.ErrorIs(t, err, syscall.EIO)
		s.offline(func() { s.opts.FS = s.disk })
		require.NoError(t, s.Truncate(t.Context(), end))
		s.offline(func() { s.removeAll(removed...) })
		alarms{s}.expireAll()
		s.set("b", "2")
		s.eachOpening(func() { s.requireValues("", "b:2") })
	}
}

func TestCutTakesValuesBackAfterTheBaseFileWasRenewed(t *testing.T) {
	s := newBatcher(t)
	s.set("a", "1")
	s.fill("T", 0, 30)
	_, end := s.Bounds()
	s.set("c", "2")
	s.offline(func() { s.removeAll("commitlog/" + mappedfile.SegmentName(0)) })
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Truncate(t.Context(), end))
	s.kill()
	s.requireValues("", "a:1")
}

func TestFullDiskKeepsTheOnlyCopyOfAValue(t *testing.T) {
	for _, way := range []string{"only copy", "cached", "forced"} {
		t.Run(way, func(t *testing.T) {
			disk := crashfs.New(memfs.New())
			s := newBatcher(t, func(o *rocketstore.Options) { o.FS, o.CheckpointEvery = disk, time.Hour })
			s.set("a", "1")
			s.fill("T", 0, 30)
			if way == "cached" {
				require.NoError(t, s.Checkpoint(t.Context()))
			}
			disk.Fail(crashfs.OpCreate, catalog.BaseFile+".tmp", syscall.ENOSPC)
			_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1, Force: way == "forced"})
			require.Equal(t, way != "cached", errors.Is(err, rocketstore.ErrDiskFull))
			require.Equal(t, way != "cached", s.logStart() == 0)
			disk.Fail(crashfs.OpCreate, catalog.BaseFile+".tmp", nil)
			s.kill()
			s.requireValues("", "a:1")
		})
	}
}

func TestTrimHoldsInAQueueThatIsRebuiltAfterAFullDisk(t *testing.T) {
	withAlarms(t, func(t *testing.T, s alarms) {
		s.fill("T", 0, 3)
		s.trim("T", 0, 2)
		var disk *crashfs.FS
		s.offline(func() {
			s.removeAll("consumequeue/T")
			disk = crashfs.New(s.disk)
			disk.Fail(crashfs.OpMkdir, "consumequeue/T/0", syscall.ENOSPC)
			s.opts.FS = disk
		})
		disk.Fail(crashfs.OpMkdir, "consumequeue/T/0", nil)
		pass(time.Second)
		s.requireServes("T", 2, 3)
	})
}
