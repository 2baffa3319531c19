package main

import (
	"encoding/csv"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/workqueue"
)

func TestWhyFollowsADeadLetterThatWasSentAgain(t *testing.T) {
	t.Parallel()
	const group = "GoldenRetryGroup"
	for place, to := range map[string]string{"%RETRY%" + group + "/0/5": "--to-group=" + group, "GoldenRetry/0/": "--to-topic=GoldenRetry"} {
		dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
		succeed(t, "resend", dir, "--group", group, "--key", "retry2", to, "--in-place")
		found, _, _ := rows[listing.Row](t, "cat", dir, "--key", "retry2")
		ways := [][]string{{"why", dir, "GoldenRetry", "0", "2"}, {"why", dir, found[0].Properties["UNIQ_KEY"], "--group", group}}
		for _, args := range ways {
			require.Regexp(t, "(?s)sent it back.*gave up.*sent again.*"+place+".*stops at: sent again", output(t, cli.StatusFindings, args...))
		}
		offsets := `{"offsetTable":{"GoldenRetry@GoldenRetryGroup":{0:%d},"%%RETRY%%GoldenRetryGroup@GoldenRetryGroup":{0:6}}}`
		end := strings.Count(succeed(t, "cat", dir, "--topic", "GoldenRetry", "--queue", "0", "--json"), "\n")
		require.NoError(t, os.WriteFile(filepath.Join(dir, "config", "consumerOffset.json"), fmt.Appendf(nil, offsets, end), 0o600))
		for _, args := range ways {
			require.Regexp(t, "sent again.*has consumed it", succeed(t, args...))
		}
	}
}

func TestWhyFollowsAJobWithoutAUniqueKey(t *testing.T) {
	t.Parallel()
	s, ctx := openTiny(t).add("T", 2, ""), t.Context()
	s.stop()
	work := func(reject bool) {
		store, err := rocketstore.Open(s.dir, nil)
		require.NoError(t, err)
		q, err := workqueue.Open(store, "T", "g", &workqueue.Options{Invisible: time.Hour})
		require.NoError(t, err)
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		finish := jobs[0].Ack
		if reject {
			finish = jobs[0].Reject
		}
		require.NoError(t, errors.Join(finish(ctx), q.Close(ctx), store.Close(ctx)))
	}
	work(false)
	succeed(t, "resend", s.dir, "--topic", "T", "--limit", "1", "--to-group", "g", "--in-place") // before the group's first retry
	require.Contains(t, output(t, cli.StatusFindings, "why", s.dir, "T", "0", "0"), "stops at: sent again")
	work(true)
	work(true)
	for _, offset := range []string{"0", "1"} {
		require.Equal(t, 1, strings.Count(output(t, cli.StatusFindings, "why", s.dir, "T", "0", offset), "gave up"))
	}
	succeed(t, "resend", s.dir, "--group", "g", "--to-group", "g", "--in-place")
	work(false)
	work(false)
	for _, offset := range []string{"0", "1"} {
		require.Regexp(t, "(?s)gave up.*sent again.*has consumed it", succeed(t, "why", s.dir, "T", "0", offset))
	}
}

func TestWhyShowsPopsAndAcknowledgementsOfRocketMQ(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackNewest(t, "default")
	require.Regexp(t, "(?s)workers popped Jobs/0/0 at.*workers acknowledged it at", succeed(t, "why", dir, "Jobs", "0", "0"))
	out := output(t, cli.StatusFindings, "why", golden.UnpackMode(t, "pop-5.3.3"), "AmberTasks", "1", "1")
	require.Contains(t, out, "popped AmberTasks/1/1")
	require.NotContains(t, out, "acknowledged it")
}

func TestWhyStopsAtARetryThatWaitsInADelayLevel(t *testing.T) {
	t.Parallel()
	const id = "UNIQ_KEY\x01id\x02"
	s := openTiny(t).add("T", 1, id).add("%RETRY%g", 1, id+"RETRY_TOPIC\x01T\x02DELAY\x0118\x02")
	s.stop()
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "config", "consumerOffset.json"), []byte(`{"offsetTable":{"T@g":{0:1}}}`), 0o600))
	require.Regexp(t, "=> waiting +retry +group g sent it back.*due", output(t, cli.StatusFindings, "why", s.dir, "id"))
}

func TestPendingAndWhyShowTheErrorOfAJobAsText(t *testing.T) {
	t.Parallel()
	s, ctx := openTiny(t).add("T", 2, ""), t.Context()
	s.stop()
	store, err := rocketstore.Open(s.dir, nil)
	require.NoError(t, err)
	q, err := workqueue.Open(store, "T", "g", &workqueue.Options{MaxAttempts: 2})
	require.NoError(t, err)
	cause := errors.New("=1+1\n\"down\"")
	for _, after := range []time.Duration{time.Hour, 0, 0} {
		jobs, err := q.Receive(ctx, 1)
		require.NoError(t, err)
		require.NoError(t, jobs[0].Fail(ctx, cause, after))
	}
	require.NoError(t, store.Close(ctx))

	found, _, _ := rows[listing.PendingRow](t, "pending", s.dir)
	require.Equal(t, []string{"unacknowledged", cause.Error(), "dead", cause.Error()}, []string{found[0].Kind, found[0].LastError, found[1].Kind, found[1].LastError})
	require.Equal(t, []string{"0:0", "0:1"}, []string{found[0].JobID, found[1].JobID})
	require.Equal(t, 2, strings.Count(succeed(t, "pending", s.dir), `=1+1\n"down"`))
	sheet, err := csv.NewReader(strings.NewReader(succeed(t, "pending", s.dir, "--format=csv"))).ReadAll()
	require.NoError(t, err)
	require.Equal(t, "'"+cause.Error(), sheet[1][slices.Index(sheet[0], "lastError")])
	for _, offset := range []string{"0", "1"} {
		require.Regexp(t, "last error: .=1\\+1.*down", output(t, cli.StatusFindings, "why", s.dir, "T", "0", offset))
	}
}

func TestWhyTellsACancelledJobFromAFinishedOne(t *testing.T) {
	t.Parallel()
	s, ctx := openTiny(t).add("T", 6, ""), t.Context()
	s.stop()
	store, err := rocketstore.Open(s.dir, nil)
	require.NoError(t, err)
	q, err := workqueue.Open(store, "T", "g", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 5) // the last of these runs, and the sixth is unread
	require.NoError(t, err)
	require.NoError(t, errors.Join(jobs[0].Ack(ctx), jobs[1].Retry(ctx, time.Hour), jobs[2].Retry(ctx, 0), jobs[3].Reject(ctx)))
	for at := range int64(5) {
		require.NoError(t, q.Cancel(ctx, workqueue.ID{Offset: at + 1}))
	}
	require.NoError(t, store.Close(ctx))
	for at := range 6 {
		text := succeed(t, "why", s.dir, "T", "0", strconv.Itoa(at))
		require.Equal(t, at > 0, strings.Contains(text, "was cancelled"), text)
		require.NotRegexp(t, "acknowledged it|consumed it", text)
	}
}
