package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/stat"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// requireLost asks in each way for a message of GoldenNormal/1.
func requireLost(t *testing.T, dir string, physical, at int64) {
	t.Helper()
	id := fmt.Sprintf("7F00000100002A9F%016X", physical)
	for _, line := range []string{
		"get --offset " + itoa(physical), "get --id " + id, "get --topic GoldenNormal --queue 1 --queue-offset " + itoa(at),
		"get --offset 0 --offset " + itoa(physical), "why " + id, "why GoldenNormal 1 " + itoa(at), "trace " + id,
	} {
		words := strings.Fields(line)
		require.Contains(t, printed(t, cli.StatusFindings, append([]string{words[0], dir}, words[1:]...)...), "lost to damage", line)
	}
	for _, line := range []string{"--offset 5", "--offset 9000000", "--topic GoldenNormal --queue 1 --queue-offset 102"} {
		require.NotContains(t, printed(t, cli.StatusFindings, append([]string{"get", dir}, strings.Fields(line)...)...), "was lost", line)
	}
}

// requireLag asks in each way for the lag of GoldenNormalGroup in queue 1, and in the whole topic.
func requireLag(t *testing.T, dir string, inQueue, inTopic int64) {
	t.Helper()
	const group = "GoldenNormalGroup"
	require.Contains(t, succeed(t, "group", "status", dir, "-g", group, "--json"), `"unread":`+itoa(inTopic)+",")
	lags, _, _ := rows[stat.GroupLag](t, "top", dir, "--by", "lag", "--group", group)
	require.Equal(t, []int64{1, inQueue}, []int64{int64(lags[0].QueueID), lags[0].Lag})
	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	for range 2 { // the second count uses what the first one has read
		lag, err := s.Cursor("GoldenNormal", group, 1).Lag(t.Context())
		require.NoError(t, err)
		require.Equal(t, inQueue, lag)
		status, err := s.ConsumerGroup(group).Status(t.Context(), "GoldenNormal")
		require.NoError(t, err)
		require.Equal(t, inTopic, status.Unread)
	}
	require.NoError(t, s.Close(t.Context()))
}

func TestSkippedMessagesAreLostAndNoLag(t *testing.T) {
	t.Parallel()
	for _, steps := range [][]string{{"repair DIR skip", "recover DIR"}, {"recover DIR --on-damage skip"}} {
		dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
		succeed(t, "group", "reset", dir, "-g", "GoldenNormalGroup", "-t", "GoldenNormal", "--to", "start")
		log, err := os.OpenFile(filepath.Join(dir, "commitlog", "00000000000000000000"), os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = log.WriteAt(make([]byte, 4000), 16780) // the messages 5 and 6 of queue 1
		require.NoError(t, err)
		require.NoError(t, log.Close())
		if len(steps) == 1 {
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue"))) // so that recovery reads the whole log
		}
		for _, step := range steps {
			call(t, strings.Fields(strings.Replace(step, "DIR", dir, 1))...)
		}
		requireLost(t, dir, 16780, 5)
		requireLost(t, dir, 20371, 6)
		requireLag(t, dir, 100, 168)
		require.Contains(t, printed(t, cli.StatusFindings, "why", dir, "GoldenNormal", "1", "8"), "6 messages to finish")

		namesrv := startBroker(t, "--store", dir, "--set", "fileReservedTime=240000", "--set", "mappedFileSizeCommitLog=262144")
		require.Contains(t, succeed(t, "group", "status", "--namesrv="+namesrv, "-g", "GoldenNormalGroup", "--json"), `"unread":168,`)
	}
}

func TestMessagesOfACutAreLostAndNoLag(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	call(t, "repair", dir, "cut", "462972") // the messages 100 and 101 of queue 1, and 67 of queue 0
	call(t, "recover", dir)
	requireLost(t, dir, 466403, 101)
	require.Contains(t, printed(t, cli.StatusFindings, "get", dir, "--key", "key169"), "a repair has given up messages")
	succeed(t, "group", "reset", dir, "-g", "GoldenNormalGroup", "-t", "GoldenNormal", "--to", "start")
	requireLag(t, dir, 100, 167)
	succeed(t, "put", dir, "-t", "GoldenNormal", "--queue", "1", "--body", "new")
	requireLag(t, dir, 101, 168)
	aside := filepath.Join(dir, "lost+found", "repair.1", "aside")
	require.Contains(t, printed(t, cli.StatusTrouble, "recover", aside), "lies inside one")
}

func TestADeletedGroupIsNotActive(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	succeed(t, "group", "delete", dir, "-g", "GoldenRetryGroup")
	require.Regexp(t, `GoldenRetry +0 +0 +0 +2 - +deleted\n`, succeed(t, "group", "status", dir, "-g", "GoldenRetryGroup"))

	var groups config.SubscriptionGroups // as our broker leaves it after "mqadmin deleteSubGroup"
	file := filepath.Join(dir, filepath.FromSlash(groups.File()))
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, config.Decode(text, &groups))
	groups.Table.Delete("GoldenNormalGroup")
	groups.Deleted.Set("GoldenNormalGroup", 1795984600000)
	text, err = config.Text(&groups)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, text, 0o600))
	require.Regexp(t, `GoldenNormalGroup +deleted .*\nGoldenOrderGroup +active`, succeed(t, "group", "list", dir))
	require.Contains(t, succeed(t, "group", "status", dir, "-g", "GoldenNormalGroup", "--json"), `"deleted":true`)
	page := visitStore(t, dir).get("/groups")
	require.Contains(t, page, "only dead letters are left")
	for _, text := range []string{succeed(t, "top", dir, "--by", "lag"), succeed(t, "stat", dir), page, printed(t, cli.StatusFindings, "why", dir, "GoldenNormal", "1", "0")} {
		require.NotContains(t, text, "GoldenNormalGroup")
	}

	succeed(t, "group", "pause", dir, "-g", "GoldenNormalGroup") // creates it again
	require.Regexp(t, `GoldenNormalGroup +paused`, succeed(t, "group", "list", dir))
	require.Contains(t, succeed(t, "top", dir, "--by", "lag"), "GoldenNormalGroup")
}
