package storetest

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// The queue has 60 units in three files, and its last message is lost. One file is gone, and no new one fits.
func TestAFullDiskPostponesTheRebuildOfAQueue(t *testing.T) {
	for name, file := range map[string]int64{"first file": 0, "middle file": 400} {
		t.Run(name, func(t *testing.T) {
			fsys, o := memfs.New(), small()
			o.FS = fsys
			s := open(t, "", o)
			var want []string
			for i := range 59 {
				want = append(want, fmt.Sprint("body ", i))
				_, err := s.Put(t.Context(), msg("T", 0, want[i], "", ""))
				require.NoError(t, err)
			}
			require.NoError(t, s.Close(t.Context()))
			queues, err := consumequeue.OpenTable(fsys, recovery.QueueDir, &consumequeue.Options{SegmentSize: o.QueueSegmentSize})
			require.NoError(t, err)
			q := queues.Lookup("T", 0)
			last, err := q.Get(58)
			require.NoError(t, err)
			require.NoError(t, q.Append(59, consumequeue.FillerAt(last.PhysicalOffset, last.Size)))
			require.NoError(t, queues.Close())
			require.NoError(t, fsys.Remove("consumequeue/T/0/"+mappedfile.SegmentName(file)))

			disk := crashfs.New(fsys)
			disk.Fail(crashfs.OpTruncate, "", syscall.ENOSPC)
			o.FS = disk
			s, err = rocketstore.Open("", o)
			require.NoError(t, err)
			defer func() { _ = s.Abandon() }()
			require.Zero(t, s.Report().Dispatched, "the replay is postponed")

			disk.Fail(crashfs.OpTruncate, "", nil)
			_, end := s.Bounds()
			require.Eventually(t, func() bool { return s.WaitDispatched(t.Context(), end) == nil }, 10*time.Second, time.Millisecond)
			require.Equal(t, want, bodies(t, s, "T", 0))
			put, err := s.Put(t.Context(), msg("T", 0, "next", "", ""))
			require.NoError(t, err)
			require.EqualValues(t, 60, put.QueueOffset)
		})
	}
}

// Both queues have five messages, a saved end of 50, and no files. Until the replay is done, they must not pass for idle queues.
func TestAPostponedReplayFillsLostQueuesThatHaveASavedEnd(t *testing.T) {
	const light = "%LMQ%a"
	fsys, o := memfs.New(), small()
	o.FS, o.Dialect = fsys, "5.3"
	s := open(t, "", o)
	want := []string{"a", "b", "c", "d", "e"}
	for _, body := range want {
		m := inLight(body, light)
		m.QueueID = 0
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, safefile.RemoveAll(fsys, recovery.QueueDir))
	var saved ends.Table
	saved.Raise("T", 0, 50)
	saved.Raise(light, 0, 50)
	require.NoError(t, saved.Save(fsys))

	disk := crashfs.New(fsys)
	disk.Fail(crashfs.OpTruncate, "", syscall.ENOSPC)
	o.FS = disk
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	defer func() { _ = s.Abandon() }()
	require.Zero(t, s.Report().Dispatched, "the replay is postponed")

	disk.Fail(crashfs.OpTruncate, "", nil)
	_, end := s.Bounds()
	require.Eventually(t, func() bool { return s.WaitDispatched(t.Context(), end) == nil }, 10*time.Second, time.Millisecond)
	for _, topic := range []string{"T", light} {
		require.Equal(t, want, bodies(t, s, topic, 0), topic)
		info, _ := s.Queue(topic, 0)
		require.EqualValues(t, 50, info.Max, topic)
	}
	put, err := s.Put(t.Context(), msg("T", 0, "next", "", ""))
	require.NoError(t, err)
	require.EqualValues(t, 50, put.QueueOffset)
}
