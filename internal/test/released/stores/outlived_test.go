package main

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestJobsAndLettersThatAnEarlierReleaseHasMovedGoOn(t *testing.T) {
	for _, expire := range []bool{false, true} {
		t.Run(fmt.Sprint("expire=", expire), func(t *testing.T) {
			dir := golden.Unpack(t, v05+"/features/outlived-killed")
			requireHealthy(t, dir)
			synctest.Test(t, func(t *testing.T) { requireOutlived(t, dir, expire) })
			requireHealthy(t, dir)
		})
	}
}

// requireOutlived finishes the work of writeOutlived. With expire, it lies in kept files by then.
func requireOutlived(t *testing.T, dir string, expire bool) {
	time.Sleep(time.Until(time.UnixMilli(writtenAt).Add(2 * time.Minute)))
	ctx, options := t.Context(), &rocketstore.Options{Retention: rocketstore.Retention{RefuseWhenFull: true}}
	s := open(t, dir, options)
	receipt, err := s.Message(ctx, "Receipts", 0, 0)
	require.NoError(t, err)
	_, err = s.Message(ctx, "%RETRY%Plain_Plain", 1, 0)
	require.NoError(t, err, "the store has no parked job")
	if expire {
		w := &writer{Store: s}
		w.expireAll(ctx)
		require.NoError(t, w.err)
		require.NoError(t, s.Close(ctx))
		s = open(t, dir, options)
	}
	require.Equal(t, []string{`0:0 ""`}, listed(t, s, "Plain", workqueue.Running))
	require.Equal(t, []string{`0:1 ""`}, listed(t, s, "Plain", workqueue.Retrying))
	require.Equal(t, []string{`0:2 ""`}, listed(t, s, "Plain", workqueue.Dead))

	q, err := workqueue.Open(s, "Plain", "Plain", nil)
	require.NoError(t, err)
	job, err := q.Resume(ctx, string(receipt.Body))
	require.NoError(t, err)
	require.NoError(t, job.Ack(ctx))
	require.NoError(t, q.RetryNow(ctx, workqueue.ID{Offset: 2}))
	require.NoError(t, q.Close(ctx))

	ordered := &workqueue.Options{Ordered: true}
	require.Equal(t, []string{"2, attempt 1"}, finishJobs(t, s, "Plain", "Plain", nil))
	require.Empty(t, finishJobs(t, s, "Blocked", "Blocked", ordered))
	time.Sleep(time.Hour)
	require.Equal(t, []string{"1, attempt 2"}, finishJobs(t, s, "Plain", "Plain", nil))
	require.Equal(t, []string{"0, attempt 2", "1, attempt 1", "2, attempt 1"}, finishJobs(t, s, "Blocked", "Blocked", ordered))
	require.NoError(t, s.Close(ctx))
}
