//go:build faults && linux

package faults_test

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/ordertest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestEarlierReleasesRefuseOnlyTheOrderedJobsThatTheyWouldMisread(t *testing.T) {
	for _, commit := range []string{thirdRelease, fourthRelease} {
		old := buildRelease(t, commit)
		for _, tt := range []struct {
			name, kind      string
			expire, refused bool
		}{
			{"OrderByKey", "by key", false, true},
			{"Ordered", "by queue", false, false},
			{"Ordered and retention", "by queue", true, true},
		} {
			t.Run(commit+"/"+tt.name, func(t *testing.T) {
				dir, rules := t.TempDir(), ordertest.Kinds()[tt.kind]
				leaveBlockedKey(t, dir, &rules, tt.expire)
				out, err := exec.Command(old, "recover", dir).CombinedOutput()
				if tt.refused {
					require.Error(t, err, "%s", out)
					require.Contains(t, string(out), "format version 8")
				} else {
					require.NoError(t, err, "%s", out)
				}
				require.Equal(t, []string{"0 2", "0 3", "0 0"}, finishJobs(t, dir, &rules))
			})
		}
	}
}

// leaveBlockedKey leaves a redriven letter, a finished job, a job that waits for its retry, and an unread message.
func leaveBlockedKey(t *testing.T, dir string, rules *workqueue.Options, expire bool) {
	const segment = 64 << 10
	ctx := t.Context()
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: segment, QueueSegmentSize: 2000, NoIndex: true})
	require.NoError(t, err)
	q, err := workqueue.Open(s, "Jobs", "workers", rules)
	require.NoError(t, err)
	put := func(messages ...*message.Message) {
		for _, m := range messages {
			_, err := s.Put(ctx, m)
			require.NoError(t, err)
		}
	}
	put(ordertest.Messages("Jobs", rules, 1, 0, 4)...)
	require.NoError(t, nextJob(t, q).Reject(ctx))
	require.NoError(t, nextJob(t, q).Ack(ctx))
	require.NoError(t, nextJob(t, q).Retry(ctx, time.Hour))
	_, err = s.ConsumerGroup("workers").Redrive(ctx, "Jobs")
	require.NoError(t, err)
	if expire {
		filler := &message.Message{Topic: "Filler", Body: make([]byte, segment/2)}
		put(filler, filler, filler)
		_, err = s.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(ctx))
}

// finishJobs returns the bodies of the next three jobs, a day later.
func finishJobs(t *testing.T, dir string, rules *workqueue.Options) (bodies []string) {
	s, err := rocketstore.Open(dir, &rocketstore.Options{Now: func() int64 { return time.Now().Add(24 * time.Hour).UnixMilli() }})
	require.NoError(t, err)
	q, err := workqueue.Open(s, "Jobs", "workers", rules)
	require.NoError(t, err)
	for range 3 {
		job := nextJob(t, q)
		bodies = append(bodies, string(job.Message.Body))
		require.NoError(t, job.Ack(t.Context()))
	}
	require.NoError(t, s.Close(t.Context()))
	return bodies
}

func nextJob(t *testing.T, q *workqueue.Queue) *workqueue.Job {
	ctx, cancel := context.WithTimeout(t.Context(), *patience)
	defer cancel()
	jobs, err := q.Receive(ctx, 1)
	require.NoError(t, err)
	return jobs[0]
}
