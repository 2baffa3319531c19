package storetest

import (
	"context"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/workqueue"
)

// Receive makes dispatch try again. If each failed attempt woke Receive in turn, the two would occupy a processor.
func TestAWaitingReceiveRestsWhileDispatchIsStalledInABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const giveUp = 1000 // a busy loop would stop the clock of the test
		var failures atomic.Int64
		o := small()
		o.FS = faultfs.On(memfs.New(), faultfs.Open, func(c faultfs.Call) error {
			if strings.HasPrefix(c.Name, "index/") && failures.Add(1) < giveUp {
				return syscall.EIO
			}
			return c.Do()
		})
		s := open(t, "", o)
		q, err := workqueue.Open(s, "T", "workers", nil)
		require.NoError(t, err)
		b := s.NewBatch()
		b.Put(msg("%RETRY%workers_T", 0, "first", "tag", "key")) // each growth of this queue wakes the receivers
		b.Put(msg("T", 0, "second", "tag", "key"))
		_, err = b.Commit(t.Context())
		require.NoError(t, err)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = q.Receive(ctx, 10)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Less(t, failures.Load(), int64(100))

		failures.Store(giveUp)
		jobs, err := q.Receive(t.Context(), 10)
		require.NoError(t, err)
		if len(jobs) == 1 { // the batch has appeared between the looks at its two queues
			more, err := q.Receive(t.Context(), 10)
			require.NoError(t, err)
			jobs = append(jobs, more...)
		}
		require.Len(t, jobs, 2)
		require.NoError(t, s.Close(t.Context()))
	})
}
