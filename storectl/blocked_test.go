package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/client/groupadmin"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// openBlocked returns an open store whose group g has received the first job of each key. The jobs of the keys "a" and "b" have
// failed, and that of "c" still runs.
func openBlocked(t *testing.T, byKey bool) (s *rocketstore.Store, dir string) {
	t.Helper()
	ctx, dir := t.Context(), golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 65536, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 400})
	require.NoError(t, err)
	for key := range strings.FieldsSeq("a b c b a b") {
		m := &message.Message{Topic: "T"}
		require.NoError(t, errors.Join(m.SetOrderKey(key), m.SetKeys(key)))
		_, err = s.Put(ctx, m)
		require.NoError(t, err)
	}
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(ctx, end))
	q, err := workqueue.Open(s, "T", "g", &workqueue.Options{OrderByKey: byKey, Invisible: time.Hour})
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 6)
	require.NoError(t, err)
	require.NoError(t, jobs[0].Retry(ctx, time.Hour))
	require.NoError(t, jobs[1].Fail(ctx, errors.New("down"), time.Hour))
	require.NoError(t, jobs[2].Extend(ctx, time.Hour))
	for _, job := range jobs[3:] { // only without an order
		require.NoError(t, job.Release(ctx))
	}
	return s, dir
}

func TestGroupStatusNamesBlockedKeys(t *testing.T) {
	t.Parallel()
	const want = `"blockedKeys":[{"key":"b","queueId":0,"waiting":2},{"key":"a","queueId":0,"waiting":1}]`
	s, dir := openBlocked(t, true)
	live, err := groupadmin.Run(t.Context(), (*assembly.Store)(s).Groups(), &groupadmin.Request{Verb: groupadmin.Status, Group: "g"}) // as a broker does
	require.NoError(t, err)
	require.Equal(t, []groupadmin.BlockedKey{{Key: "b", Waiting: 2}, {Key: "a", Waiting: 1}}, live[0].BlockedKeys)
	require.NoError(t, s.Close(t.Context()))

	require.Contains(t, succeed(t, "group", "status", dir, "-g", "g", "--json"), want)
	require.Contains(t, succeed(t, "group", "status", dir, "-g", "g"), `the key "b" is blocked in T/0, with at least 2 messages behind an older job`+"\n")
}

func TestGroupStatusNamesNoKeyWithoutAnOrder(t *testing.T) {
	t.Parallel()
	s, dir := openBlocked(t, false)
	require.NoError(t, s.Close(t.Context()))
	require.NotContains(t, succeed(t, "group", "status", dir, "-g", "g", "--json"), "blocked")
}

func TestPendingTellsARetryingJobFromARunningOne(t *testing.T) {
	t.Parallel()
	s, dir := openBlocked(t, true)
	require.NoError(t, s.Close(t.Context()))
	require.Regexp(t, `\nretrying .* a\nretrying .* b +down\nunacknowledged .* c\n$`, succeed(t, "pending", dir))
	require.Regexp(t, `ERROR\nretrying .* a\nretrying .* b +down\n$`, succeed(t, "pending", dir, "--kind", "retrying"))
	found, _, _ := rows[listing.PendingRow](t, "pending", dir, "--kind", "unacknowledged")
	require.Len(t, found, 3)
	for i, row := range found {
		require.Equal(t, "unacknowledged", row.Kind, "as released")
		require.Equal(t, i < 2, row.Retrying)
	}
	require.Equal(t, 3, strings.Count(succeed(t, "pending", dir, "--format", "csv"), "\nunacknowledged,"))
	require.Equal(t, 2, strings.Count(visitStore(t, dir).get("/pending"), ">retrying<"))
}

func TestAJobOfALivingProcessIsNotBlamedForADeath(t *testing.T) {
	t.Parallel()
	s, dir := openBlocked(t, true)
	require.Regexp(t, `\nunacknowledged .* 1 c\n$`, succeed(t, "pending", dir))
	require.NoError(t, s.Close(t.Context()))
	require.NotContains(t, succeed(t, "pending", dir), "died")
}
