package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/client/pendingadmin"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/workqueue"
)

// waitingOptions fit exampleSizes.
func waitingOptions(dialect string) *rocketstore.Options {
	return &rocketstore.Options{
		Dialect: dialect, SegmentSize: 65536, QueueSegmentSize: 2000, IndexSlots: 100, IndexEntries: 400, Sync: rocketstore.SyncInterval,
	}
}

// putKeyed stores a message whose body is its key.
func putKeyed(t *testing.T, s *rocketstore.Store, topic, key string, flag message.SysFlag, namesAndValues ...string) {
	t.Helper()
	p, err := message.NewProperties(append(namesAndValues, message.PropertyKeys, key)...)
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: topic, SysFlag: flag, Body: []byte(key), Properties: p})
	require.NoError(t, err)
}

// storeWithWaitingWork returns a store with three of each: tx-N, timer-N, and for the group billing dead-N, failed-N and running-N.
// It also has one delayed message.
func storeWithWaitingWork(t *testing.T, dialect string) string {
	t.Helper()
	ctx, dir := t.Context(), golden.TempDir(t)
	s, err := rocketstore.Open(dir, waitingOptions(dialect))
	require.NoError(t, err)
	putKeyed(t, s, "Payments", "first", 0) // so that a broker lists the topic
	putKeyed(t, s, "Reminders", "delayed", 0, message.PropertyDelay, "18")
	for i := range 3 {
		putKeyed(t, s, "Payments", fmt.Sprint("tx-", i), message.FlagPrepared, message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "shop")
		putKeyed(t, s, "Reminders", fmt.Sprint("timer-", i), 0, message.PropertyTimerDelaySeconds, "86400")
		for _, kind := range []string{"dead-", "failed-", "running-"} {
			putKeyed(t, s, "Orders", fmt.Sprint(kind, i), 0)
		}
	}
	q, err := workqueue.Open(s, "Orders", "billing", &workqueue.Options{Invisible: 24 * time.Hour})
	require.NoError(t, err)
	jobs, err := q.Receive(ctx, 9)
	require.NoError(t, err)
	require.Len(t, jobs, 9)
	for i := 0; i < len(jobs); i += 3 {
		require.NoError(t, jobs[i].Reject(ctx))
		require.NoError(t, jobs[i+1].Fail(ctx, errors.New("no stock"), 24*time.Hour))
	}
	require.NoError(t, q.Close(ctx))
	require.NoError(t, s.Close(ctx))
	return dir
}

// changePending runs a verb, and returns "RESULT KEY" for each of its rows.
func changePending(t *testing.T, line string, more ...string) (results []string) {
	t.Helper()
	return pendingColumns(t, "result", append(strings.Fields(line), more...))
}

// pendingKinds returns "KIND KEY" for each pending message.
func pendingKinds(t *testing.T, dir string, more ...string) []string {
	t.Helper()
	return pendingColumns(t, "kind", append([]string{dir}, more...))
}

func pendingColumns(t *testing.T, field string, args []string) (list []string) {
	t.Helper()
	found, findings, status := rows[map[string]any](t, append([]string{"pending"}, args...)...)
	require.Zero(t, status, findings)
	for _, row := range found {
		list = append(list, fmt.Sprint(row[field], " ", row["keys"].([]any)[0]))
	}
	return list
}

func queuedBodies(t *testing.T, dir, topic string) (bodies []string) {
	t.Helper()
	s, err := rocketstore.Open(dir, &rocketstore.Options{ReadOnly: true})
	require.NoError(t, err)
	for r, err := range s.Messages(topic, 0, 0) {
		require.NoError(t, err)
		bodies = append(bodies, string(r.Body))
	}
	require.NoError(t, s.Close(t.Context()))
	return bodies
}

// inBothWays runs a test on a stopped store, and through a broker. The test adds way to its commands.
func inBothWays(t *testing.T, name string, newStore func(*testing.T) string, test func(t *testing.T, dir, way string), check func(t *testing.T, dir string)) {
	for _, where := range []string{"stopped", "broker"} {
		t.Run(name+"/"+where, func(t *testing.T) {
			t.Parallel()
			dir := newStore(t)
			t.Run("change", func(t *testing.T) { // its end stops the broker
				way := "--json"
				if where == "broker" {
					way = "--namesrv=" + startBroker(t, append(strings.Fields(exampleSizes), "--store", dir)...)
				}
				test(t, dir, way)
			})
			check(t, dir)
			requireNoWarning(t, dir)
		})
	}
}

func TestPendingVerbsChangeTheChosenMessagesOnce(t *testing.T) {
	t.Parallel()
	change := func(t *testing.T, dir, way string) {
		for _, step := range []struct{ line, want string }{
			{"commit --key tx-0", "committed tx-0"},
			{"rollback --group shop --limit 1", "rolled back tx-1"},
			{"retry --key dead-1", "retried dead-1"},
			{"retry --key failed-1", "retried failed-1"},
			{"cancel --key timer-0", "cancelled timer-0"},
			{"cancel --key dead-0", "cancelled dead-0"},
			{"cancel --key failed-0", "cancelled failed-0"},
			{"cancel --key running-0", "cancelled running-0"},
		} {
			require.Equal(t, []string{step.want}, changePending(t, step.line, dir, way), step.line)
		}
		for _, line := range []string{"commit --key tx-0", "commit --key tx-1", "retry --key dead-1", "retry --key dead-0", "cancel --key timer-0"} {
			require.Empty(t, changePending(t, line, dir, way), line)
		}
	}
	check := func(t *testing.T, dir string) {
		require.Equal(t, []string{"first", "tx-0"}, queuedBodies(t, dir, "Payments"))
		require.Equal(t, []string{"timer timer-1", "transaction tx-2", "timer timer-2", "dead dead-2"},
			pendingKinds(t, dir, "--kind", "timer", "--kind", "transaction", "--kind", "dead"))
		require.Equal(t, []string{"unacknowledged failed-2", "unacknowledged running-2"},
			pendingKinds(t, dir, "--key", "failed-0", "--key", "running-0", "--key", "failed-2", "--key", "running-2"))
		require.Contains(t, succeed(t, "group", "redrive", dir, "-g", "billing", "--json"), `"redriven":1`)
		s, err := rocketstore.Open(dir, nil)
		require.NoError(t, err)
		q, err := workqueue.Open(s, "Orders", "billing", nil)
		require.NoError(t, err)
		var got []string
		for len(got) < 3 {
			jobs, err := q.Receive(t.Context(), 10)
			require.NoError(t, err)
			for _, j := range jobs {
				got = append(got, string(j.Message.Body))
			}
		}
		require.ElementsMatch(t, []string{"dead-1", "dead-2", "failed-1"}, got)
		require.NoError(t, q.Close(t.Context()))
		require.NoError(t, s.Close(t.Context()))
	}
	for _, dialect := range []string{"3.1", "4.9", "5.3"} {
		inBothWays(t, dialect, func(t *testing.T) string { return storeWithWaitingWork(t, dialect) }, change, check)
	}
}

type silentProducers struct{}

func (silentProducers) Check(context.Context, rocketstore.CheckRequest) error { return nil }

// storeWithGivenUp returns a store that has given up tx-0 to tx-3. The odd ones have a unique key.
func storeWithGivenUp(t *testing.T) string {
	t.Helper()
	dir := golden.TempDir(t)
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now) - time.Hour) // or a broker's retention would take the messages
		o := waitingOptions("4.9")
		o.Logger = slog.New(slog.DiscardHandler)
		o.Checks = rocketstore.Checks{Checker: silentProducers{}, Max: 2}
		s, err := rocketstore.Open(dir, o)
		require.NoError(t, err)
		for i := range 4 {
			properties := []string{message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "shop"}
			if i%2 == 1 {
				properties = append(properties, message.PropertyUniqueKey, fmt.Sprint("ID", i))
			}
			putKeyed(t, s, "Payments", fmt.Sprint("tx-", i), message.FlagPrepared, properties...)
		}
		putKeyed(t, s, "Payments", "first", 0) // so that a broker lists the topic
		time.Sleep(5 * time.Minute)
		require.NoError(t, s.Close(t.Context()))
	})
	return dir
}

func TestPendingDeliversOrDismissesAGivenUpTransactionOnce(t *testing.T) {
	t.Parallel()
	inBothWays(t, "4.9", storeWithGivenUp, func(t *testing.T, dir, way string) {
		require.Len(t, pendingKinds(t, dir, "--kind", "given-up"), 4)
		require.Equal(t, []string{"rolled back tx-0", "rolled back tx-3"}, changePending(t, "rollback --key tx-0 --key tx-3", dir, way))
		require.Equal(t, []string{"committed tx-1", "committed tx-2"}, changePending(t, "commit --topic Payments", dir, way))
		require.Empty(t, changePending(t, "commit --all", dir, way))
	}, func(t *testing.T, dir string) {
		require.Empty(t, pendingKinds(t, dir))
		for _, key := range []string{"tx-0", "tx-3"} {
			_, out, _ := call(t, "why", dir, "--key", key)
			require.Contains(t, out, "rolled back at", key)
			require.NotContains(t, out, "for an operator", key)
		}
		require.Equal(t, []string{"first", "tx-1", "tx-2"}, queuedBodies(t, dir, "Payments"))
	})
}

func TestPendingVerbsRefuseDoubtfulCommands(t *testing.T) {
	t.Parallel()
	dir := storeWithWaitingWork(t, "5.3")
	before := golden.Snapshot(t, dir)
	for line, want := range map[string]string{
		"commit":                      "no filter is given",
		"cancel --kind dead":          "no filter is given",
		"cancel --from 0 --limit 5":   "no filter is given",
		"cancel --to 0":               "--to 0 means no bound",
		"cancel --key=":               "empty",
		"cancel --group=":             "empty",
		"cancel --all --limit 0":      "--limit must be above 0",
		"commit --all --kind dead":    "takes only transaction, given-up",
		"comit --all":                 "unknown flag",
		"comit":                       "one of commit, rollback, retry and cancel",
		"retry --all --broker b":      "--broker needs --namesrv",
		"retry --all --cursor cursor": "has no --cursor",
	} {
		status, _, errOut := call(t, append(strings.Fields("pending "+line), dir)...)
		require.Equal(t, cli.StatusTrouble, status, line)
		require.Contains(t, errOut, want, line)
	}
	require.Equal(t, []string{"chosen tx-0", "chosen tx-1", "chosen tx-2"}, changePending(t, "commit --dry-run", dir))
	status, _, errOut := call(t, "pending", "commit", dir, "--all", "-n", startBroker(t))
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "no broker has the chosen records")
	require.Equal(t, before, golden.Snapshot(t, dir))

	status, _, errOut = call(t, "pending", "cancel", dir, "--key", "delayed")
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "it will be delivered")
	_, _, errOut = call(t, "pending", "retry", dir, "--group", "biling")
	require.Contains(t, errOut, "nothing was changed")
	_, _, errOut = call(t, "pending", "retry", dir, "--key", "dead-0")
	require.Contains(t, errOut, "RocketMQ cannot mark a dead letter")
	_, _, errOut = call(t, "resend", dir, "--group", "billing", "--in-place")
	require.Contains(t, errOut, "storectl pending retry")
}

func TestPendingVerbsFinishWhatRocketMQHasLeft(t *testing.T) {
	t.Parallel()
	for name, dir := range map[string]string{
		"3.1": golden.Unpack(t, "rocketmq-3.1.4/abort"), "4.9": golden.Unpack(t, "rocketmq-4.9.7/clean"), "pop": golden.UnpackMode(t, "pop-5.3.3"),
	} {
		left := pendingKinds(t, dir, "--kind", "delay")
		require.Greater(t, len(pendingKinds(t, dir)), len(left), name)
		for _, line := range []string{
			"commit --limit 1", "rollback", "retry --kind dead --limit 1", "cancel --kind timer --kind unacknowledged --kind retry --kind dead",
		} {
			changePending(t, line, dir, "--all")
		}
		require.Equal(t, left, pendingKinds(t, dir), name)
		requireNoWarning(t, dir)
	}
	status, out, errOut := call(t, "pending", "cancel", golden.UnpackMode(t, "pop-kv-5.3.3"), "--all")
	require.Equal(t, cli.StatusTrouble, status, out)
	require.Contains(t, errOut, "the POP state is in a RocksDB database")
}

func TestPendingCommitDeliversNoTransactionAgainThatRocketMQHasLeftOpen(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/clean")
	commits := func() []string {
		found, _, _ := rows[map[string]any](t, "cat", dir, "--transaction", "commit")
		var ids []string
		for _, row := range found {
			ids = append(ids, fmt.Sprint(row["properties"].(map[string]any)[message.PropertyUniqueKey]))
		}
		return slices.Sorted(slices.Values(ids))
	}
	before := commits()
	_, out, errOut := call(t, "pending", "commit", dir, "--all")
	require.Contains(t, errOut, "it is rolled back already")
	after := commits()
	require.Greater(t, len(after), len(before))
	require.Less(t, len(after)-len(before), strings.Count(out, "committed"))
	require.Equal(t, slices.Compact(slices.Clone(after)), after)
	changePending(t, "rollback --all", dir)
	require.Empty(t, pendingKinds(t, dir, "--kind", "transaction"))
}

func TestPendingChangesMoreMessagesThanOneRequestHolds(t *testing.T) {
	t.Parallel()
	const letters = pendingadmin.MaxTargets + 10
	ctx, dir := t.Context(), golden.TempDir(t)
	s, err := rocketstore.Open(dir, waitingOptions("5.3"))
	require.NoError(t, err)
	q, err := workqueue.Open(s, "Orders", "billing", nil)
	require.NoError(t, err)
	for i := range letters {
		putKeyed(t, s, "Orders", strconv.Itoa(i), 0)
	}
	for rejected := 0; rejected < letters; {
		jobs, err := q.Receive(ctx, 256)
		require.NoError(t, err)
		for _, j := range jobs {
			require.NoError(t, j.Reject(ctx))
			rejected++
		}
	}
	require.NoError(t, q.Close(ctx))
	require.NoError(t, s.Close(ctx))
	require.Len(t, changePending(t, "retry --group billing", dir), letters)
	require.Empty(t, pendingKinds(t, dir, "--kind", "dead"))
	require.Len(t, queuedBodies(t, dir, "%RETRY%billing_Orders"), letters)
}
