package storetest

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// The disk has no room for the check points of the open jobs, but it has room for the mark which says that all jobs are recorded.
// Only without that mark does the next process count each attempt before it hands the job out.
func TestAWorkQueueThatCannotRecordItsJobsDoesNotCloseCleanly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs, room = 200, 72 << 10
		var full atomic.Bool
		disk := faultfs.On(memfs.New(), faultfs.Allocate, func(c faultfs.Call) error {
			if full.Load() && strings.Contains(c.Name, "commitlog") && c.Off+c.N > room {
				return syscall.ENOSPC
			}
			return c.Do()
		})
		start := func() (*rocketstore.Store, *workqueue.Queue) {
			s, err := rocketstore.Open("", &rocketstore.Options{FS: disk, SegmentSize: 128 << 10, QueueSegmentSize: 20_000, NoIndex: true})
			require.NoError(t, err)
			t.Cleanup(func() { _ = s.Abandon() })
			q, err := workqueue.Open(s, "Orders", "kitchen", nil)
			require.NoError(t, err)
			return s, q
		}
		receive := func(q *workqueue.Queue) *workqueue.Job {
			got, err := q.Receive(t.Context(), 1)
			require.NoError(t, err)
			return got[0]
		}

		full.Store(true)
		s, q := start()
		for range jobs {
			_, err := s.Put(t.Context(), &message.Message{Topic: "Orders"})
			require.NoError(t, err)
			receive(q)
			time.Sleep(time.Millisecond) // so that each job needs a check point of its own
		}
		require.ErrorIs(t, q.Close(t.Context()), syscall.ENOSPC)
		require.NoError(t, s.Abandon())

		full.Store(false)
		s, q = start()
		require.Equal(t, 1, receive(q).Attempt)
		require.NoError(t, s.Abandon())
		_, q = start()
		require.Equal(t, 2, receive(q).Attempt)
	})
}
