package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestResendResumesAndRefusesDoubtfulCommands(t *testing.T) {
	t.Parallel()
	dir, cursor := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(t.TempDir(), "cursor")
	args := []string{"resend", dir, "--group", "GoldenRetryGroup", "--in-place", "--cursor", cursor, "--json"}
	before, logged := golden.Snapshot(t, dir), recordsOf(t, dir)
	end := itoa(logged[len(logged)-1].PhysicalOffset + 1)
	require.Equal(t, 2, strings.Count(succeed(t, append(args, "--dry-run")...), `"to":"%RETRY%GoldenRetryGroup"`))
	require.Equal(t, 2, strings.Count(succeed(t, append(args, "--dry-run", "--to-topic", "GoldenRetry")...), `"to":"GoldenRetry"`))
	require.Equal(t, before, golden.Snapshot(t, dir))
	require.NoFileExists(t, cursor)
	require.Contains(t, succeed(t, append(args, "--limit", "1")...), `"sent":1`)
	require.Contains(t, succeed(t, args...), `"sent":1`)
	require.Contains(t, succeed(t, args...), `"sent":0`)
	require.Equal(t, 1, strings.Count(succeed(t, "cat", dir, "--topic", "GoldenRetry", "--key", "retry3", "--json"), "\n"), "other groups get nothing")
	require.Equal(t, 2, strings.Count(succeed(t, "pending", dir, "--kind", "retry", "--from", end, "--json"), "\n"))
	requireNoWarning(t, dir)
	for want, args := range map[string][]string{
		"another selection":    append(args, "--group", "Other"),
		"lacks the topic Typo": {"resend", dir, "--in-place", "--key", "tx0", "--to-topic", "Typo"},
		"nothing is selected":  {"resend", dir, "--in-place"},
		"--key is empty":       {"resend", dir, "--in-place", "--key", ""},
		"use either --namesrv": {"resend", dir, "--key", "k"},
	} {
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusTrouble, status)
		require.Contains(t, errOut, want)
	}
}

func TestResendReachesAGroupThatHasNeverHadARetry(t *testing.T) {
	t.Parallel()
	dir := golden.UnpackNewest(t, "default")
	for _, tt := range []struct{ topic, group, retries string }{{"Jobs", "workers", "%RETRY%workers_Jobs"}, {"Orders", "billing", "%RETRY%billing"}} {
		args := []string{"resend", dir, "--topic", tt.topic, "--limit", "1", "--to-group", tt.group}
		require.Contains(t, succeed(t, append(args, "--in-place", "--dry-run")...), tt.retries+" ")
		succeed(t, append(args, "--in-place")...)
		require.Contains(t, succeed(t, "pending", dir, "--kind", "retry"), tt.group)
		topics, err := os.ReadFile(filepath.Join(dir, "config", "topics.json"))
		require.NoError(t, err)
		require.Contains(t, string(topics), `"`+tt.retries+`"`, "RocketMQ serves only listed topics")
	}
	output(t, cli.StatusTrouble, "resend", dir, "--key", "job0", "--to-group", "wrokers", "--in-place")
}
