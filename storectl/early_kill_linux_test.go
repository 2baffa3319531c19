package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

const workerDir = "STORECTL_WORKER_DIR"

// killedWorker runs work on the store in dir, in a child process that is killed right afterwards. The child is the calling test again.
func killedWorker(t *testing.T, dir string, o *workqueue.Options, work func(*rocketstore.Store, *workqueue.Queue)) {
	if dir := os.Getenv(workerDir); dir != "" {
		s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 400})
		require.NoError(t, err)
		q, err := workqueue.Open(s, "T", "g", o)
		require.NoError(t, err)
		work(s, q)
		require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGKILL))
		select {}
	}
	child := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), workerDir+"="+dir)
	out, err := child.CombinedOutput()
	require.ErrorContains(t, err, "killed", "%s", out)
}

// workerStore returns the directory for killedWorker. The child makes none, because it could not remove it.
func workerStore(t *testing.T) string {
	if os.Getenv(workerDir) != "" {
		return ""
	}
	return golden.TempDir(t)
}

// putKeys puts a job for each key, and returns when all of them are in their queue.
func putKeys(t *testing.T, s *rocketstore.Store, keys string) {
	for key := range strings.FieldsSeq(keys) {
		m := &message.Message{Topic: "T"}
		require.NoError(t, errors.Join(m.SetOrderKey(key), m.SetKeys(key)))
		_, err := s.Put(t.Context(), m)
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
}

func failFirstJob(t *testing.T) func(*rocketstore.Store, *workqueue.Queue) {
	return func(s *rocketstore.Store, q *workqueue.Queue) {
		putKeys(t, s, "a b a a b")
		jobs, err := q.Receive(t.Context(), 1)
		require.NoError(t, err)
		require.NoError(t, jobs[0].Fail(t.Context(), errors.New("down"), time.Hour))
	}
}

func TestBlockedKeysAreKnownAfterAnEarlyKill(t *testing.T) {
	t.Parallel()
	dir := workerStore(t)
	killedWorker(t, dir, &workqueue.Options{OrderByKey: true}, failFirstJob(t))
	for range 2 {
		require.Contains(t, succeed(t, "group", "status", dir, "-g", "g", "--json"), `"blockedKeys":[{"key":"a","queueId":0,"waiting":2}]`)
		for _, group := range [][]string{nil, {"--group", "g"}} {
			ask := func(at string) string { return printed(t, 1, append([]string{"why", dir, "T", "0", at}, group...)...) }
			require.Contains(t, ask("3"), `waits for an older job of its key "a"`)
			require.Regexp(t, `waiting +group offset of g .* to finish before this one`, ask("4"))
		}
		require.Regexp(t, `retrying .* 1 a +down\n`, succeed(t, "pending", dir))
		succeed(t, "recover", dir)
	}
}

func TestABlockedQueueIsKnownAfterAnEarlyKill(t *testing.T) {
	t.Parallel()
	dir := workerStore(t)
	killedWorker(t, dir, &workqueue.Options{Ordered: true}, failFirstJob(t))
	require.Regexp(t, `\ng +T +4 +0 +1 +0 .* active`, succeed(t, "group", "status", dir, "-g", "g"))
	require.Regexp(t, `waiting +group offset of g .* 1 message to finish before this one`, printed(t, 1, "why", dir, "T", "0", "1", "--group", "g"))
}

func TestAJobThatKillsItsProcessGetsThatAsItsReason(t *testing.T) {
	t.Parallel()
	const reason = "its process died during the last attempt"
	dir, rules := workerStore(t), &workqueue.Options{MaxAttempts: 2, Invisible: time.Second}
	die := func() {
		killedWorker(t, dir, rules, func(s *rocketstore.Store, q *workqueue.Queue) {
			if _, end := s.Bounds(); end == 0 {
				putKeys(t, s, "a")
			}
			_, err := q.Receive(t.Context(), 1)
			require.NoError(t, err)
		})
	}
	listed := func() listing.PendingRow {
		found, _, _ := rows[listing.PendingRow](t, "pending", dir)
		require.Len(t, found, 1)
		return found[0]
	}
	die() // the first death may go uncounted
	die()
	require.Equal(t, reason, listed().LastError)
	require.Contains(t, printed(t, 1, "why", dir, "--key", "a"), reason)
	if listed().Attempts < 2 {
		die()
	}

	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	q, err := workqueue.Open(s, "T", "g", rules)
	require.NoError(t, err)
	retryUntil(t, func() (bool, string) {
		jobs, err := q.TryReceive(t.Context(), 1)
		require.NoError(t, err)
		require.Empty(t, jobs)
		for letter, err := range q.List(t.Context(), workqueue.Dead) {
			require.NoError(t, err)
			return letter.LastError == reason, letter.LastError
		}
		return false, "no dead letter"
	})
	require.NoError(t, s.Close(context.Background()))
	row := listed()
	require.Equal(t, []any{"dead", 2, reason}, []any{row.Kind, row.Attempts, row.LastError})
	require.Contains(t, printed(t, 1, "why", dir, "--key", "a"), reason)
	require.Contains(t, succeed(t, "pending", dir, "--format", "csv"), ",2,"+reason+",")
}
