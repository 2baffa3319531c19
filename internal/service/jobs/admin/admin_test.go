package admin_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/test/jobtest"
	"github.com/rocketstore/rocketstore/message"
)

// withEachStanding runs a test with one job in each standing. Their queue offsets follow the order of the standings below.
func withEachStanding(t *testing.T, test func(*jobtest.Rig)) {
	jobtest.Run(t, []string{"running", "retrying", "dead"}, func(r *jobtest.Rig) {
		got := r.Receive("running", "retrying", "dead")
		require.NoError(r, got[1].Retry(r.Context(), time.Hour, nil))
		require.NoError(r, got[2].Reject(r.Context()))
		_, err := r.Store.Put(r.Context(), &message.Message{Topic: jobtest.Key.Topic, Body: []byte("unread")})
		require.NoError(r, err)
		test(r)
	})
}

// listed returns the bodies of all jobs, by standing.
func listed(r *jobtest.Rig) (bodies []string) {
	for _, standing := range []admin.Standing{admin.Running, admin.Retrying, admin.Dead, admin.Unread} {
		for job, err := range admin.List(r.Context(), r.Queue, standing, nil) {
			require.NoError(r, err)
			bodies = append(bodies, string(job.Message.Body))
		}
	}
	return bodies
}

func TestCancelEndsAJobOfAnyStandingForGood(t *testing.T) {
	withEachStanding(t, func(r *jobtest.Rig) {
		left := []string{"running", "retrying", "dead", "unread"}
		for i := range left {
			require.Equal(r, left[i:], listed(r))
			require.NoError(r, admin.Cancel(r.Context(), r.Queue, jobid.ID{Offset: int64(i)}))
		}
		r.Crash()
		require.Empty(r, listed(r))
		require.ErrorIs(r, admin.Cancel(r.Context(), r.Queue, jobid.ID{}), rocketstore.ErrNotFound)
	})
}

func TestRetryNowEndsOnlyAWaitOrADeath(t *testing.T) {
	withEachStanding(t, func(r *jobtest.Rig) {
		for offset, want := range []error{admin.ErrNotWaiting, nil, nil, admin.ErrNotWaiting} {
			require.ErrorIs(r, admin.RetryNow(r.Context(), r.Queue, jobid.ID{Offset: int64(offset)}), want)
		}
		time.Sleep(time.Second)
		r.Receive("retrying", "dead", "unread")
	})
}

func TestRedriveTakesEachLetterOnce(t *testing.T) {
	withEachStanding(t, func(r *jobtest.Rig) {
		for _, want := range []int64{1, 0} {
			n, err := admin.Redrive(r.Context(), r.Service, jobtest.Key)
			require.NoError(r, err)
			require.Equal(r, want, n)
		}
		r.Receive("dead", "unread")
	})
}

func TestAResetEndsTheWorkThatItReplays(t *testing.T) {
	withEachStanding(t, func(r *jobtest.Rig) {
		stored := false
		toStart := &backlog.Reset{Moves: []backlog.Move{{End: 4}}}
		ended, err := admin.Reset(r.Context(), r.Service, jobtest.Key, toStart, func() { stored = true })
		require.NoError(r, err)
		require.True(r, stored)
		require.Equal(r, 2, ended)
		r.Receive("running", "retrying", "dead", "unread")
	})
}

func TestADeletionClosesTheQueueAndLeavesNoJob(t *testing.T) {
	withEachStanding(t, func(r *jobtest.Rig) {
		working := func() (keys []pops.Key) {
			require.NoError(r, admin.Look(r.Context(), r.Service, func(s *admin.Survey) error {
				keys = s.Working()
				return nil
			}))
			return keys
		}
		require.Equal(r, []pops.Key{jobtest.Key}, working())
		require.ErrorIs(r, admin.DropOrder(r.Context(), r.Service, jobtest.Key), jobs.ErrInUse)
		require.NoError(r, admin.DeleteGroup(r.Context(), r.Service, jobtest.Key.Name, func() {}))
		require.True(r, r.Queue.Deleted())
		require.Empty(r, working())
	})
}
