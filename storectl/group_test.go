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

// The fixture's group has two dead letters that RocketMQ has written.
func TestGroupGivesTheSameAnswersOnADirectoryAndOnABroker(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	before := golden.Snapshot(t, dir)
	for _, verb := range []string{"status", "delete --dry-run", "redrive --dry-run", "reset -t GoldenRetry --to end --dry-run"} {
		require.Contains(t, succeed(t, append(strings.Fields("group -g GoldenRetryGroup "+verb), dir)...), "GoldenRetry ")
	}
	require.Equal(t, before, golden.Snapshot(t, dir))
	const sizes = "mappedFileSizeCommitLog=262144\nmappedFileSizeConsumeQueue=1000\nmaxHashSlotNum=100\nmaxIndexNum=400\n"
	settings := filepath.Join(t.TempDir(), "broker.conf")
	require.NoError(t, os.WriteFile(settings, []byte(sizes+"brokerName=b\nfileReservedTime=240000\n"), 0o600))
	namesrv := startBroker(t, "-c", settings, "--store", golden.Unpack(t, "rocketmq-4.9.7/clean"))
	for _, place := range []string{dir, "--namesrv=" + namesrv} {
		require.Contains(t, succeed(t, "group", "list", place, "--json"), `"group":"GoldenRetryGroup","topics":["GoldenRetry"]`)
		for _, step := range [][2]string{
			{"status", `"unread":0,"inFlight":0,"retrying":0,"deadLetters":2`},
			{"pause", `"paused":true`},
			{"rate --per-second 2.5", `"paused":true,"rate":2.5`},
			{"resume", `"paused":false,"rate":2.5`},
			{"redrive", `"redriven":2`},
			{"redrive", `"redriven":0`},
			{"status", `"retrying":2,"deadLetters":0`},
			{"reset -t GoldenRetry --to start --dry-run", `"ended":2,"dryRun":true`},
			{"reset -t GoldenRetry --to start", `"ended":2}`},
			{"status", `"retrying":0,"deadLetters":0,"oldest":`},
			{"reset -t GoldenRetry --to end", `"ended":0}`},
			{"delete", `"unread":0`},
		} {
			require.Contains(t, succeed(t, append(strings.Fields("group "+step[0]), place, "-g", "GoldenRetryGroup", "--json")...), step[1], step[0])
		}
		require.NotContains(t, succeed(t, "group", "list", place), "GoldenRetryGroup")
		require.Contains(t, succeed(t, "group", "status", place, "-g", "GoldenRetryGroup"), " deleted\n")
		for args, want := range map[string]string{
			"pause -g Typo": "there is no group Typo",
			"reset -g GoldenRetryGroup -t Typo --to end": "no topic Typo",
			"reset -g g -t T":           "--to needs a value",
			"reset -g g -t T --to soon": "want start, end or a time",
			"rate -g g --per-second -1": "want a positive number",
			"delete":                    "--group needs a value",
		} {
			status, _, errOut := call(t, append(strings.Fields("group "+args), place)...)
			require.Equal(t, cli.StatusTrouble, status)
			require.Contains(t, errOut, want)
		}
	}
	require.NotContains(t, succeed(t, "pending", dir, "--json"), "GoldenRetryGroup")
	requireNoWarning(t, dir)
}
