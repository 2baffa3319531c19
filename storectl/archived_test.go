package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

var archivedTopics = map[string]string{golden.Compacted: "AmberPrices", golden.Tiered: "AmberOrders"}

// places returns the lines that a verb prints in JSON as sorted TOPIC/QUEUE/OFFSET.
func places(t *testing.T, line, dir string) (list []string) {
	t.Helper()
	for text := range strings.Lines(mustWork(t, onStore(t, line+" --json", dir)...)) {
		var r records.Row
		require.NoError(t, json.Unmarshal([]byte(text), &r))
		list = append(list, fmt.Sprintf("%s/%d/%d", r.Topic, r.QueueID, r.QueueOffset))
	}
	slices.Sort(list)
	return list
}

func TestVerbsListArchivedMessages(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for store, counts := range map[string][2]int{golden.Compacted: {104, 33}, golden.Tiered: {135, 89}} {
		dir, topic := golden.Unpack(t, store), archivedTopics[store]
		all := places(t, "cat DIR", dir)
		require.Len(t, all, counts[0])
		for _, line := range []string{"export DIR", "tail DIR -n 1000", "get DIR --time 2020-01-01 --limit 1000", "resend DIR --dry-run --since 2020-01-01"} {
			require.Equal(t, all, places(t, line, dir), line)
		}
		require.Len(t, places(t, "cat DIR --where offset==nil", dir), counts[1])
		require.Len(t, places(t, "tail DIR -n 80", dir), 80)
		require.Equal(t, []string{topic + "/0/3"}, places(t, "get DIR --queue 0 --queue-offset 3 --topic "+topic, dir))
		require.Regexp(t, `\n +- +\d+ Amber.* (compaction|tiered)\n`, mustWork(t, "cat", dir, "--limit", "1"))

		var parts []string
		cursor := filepath.Join(golden.TempDir(t), "cursor")
		for range 6 {
			parts = append(parts, places(t, "export DIR --limit 30 --cursor "+cursor, dir)...)
		}
		require.ElementsMatch(t, all, parts)
	}
}

func TestEachVerbKnowsTheArchivesOrNamesThem(t *testing.T) {
	t.Parallel()
	for store, topic := range archivedTopics {
		dir := golden.Unpack(t, store)
		for line, want := range map[string]string{
			"stat DIR": "are not in the commit log", "top DIR --by archive": topic, "diff DIR DIR": "the same content",
			"why DIR " + topic + " 0 3": "keeps it", "tail DIR --from 1": topic, "queues DIR": topic + ") are not listed",
			"index DIR": topic + ")", "identify DIR": topic + "); stat", "pending DIR": "no pending message",
		} {
			_, out, errOut := call(t, onStore(t, line, dir)...)
			require.Contains(t, out+errOut, want, line)
			require.NotContains(t, errOut, "not read", line)
		}
		_, out, _ := call(t, "why", dir, topic, "0", "70")
		if store == golden.Compacted {
			require.Contains(t, out, "it stops at: compaction")
		}
	}
}

func TestTieredStorageOutsideTheStoreNeedsItsFlag(t *testing.T) {
	t.Parallel()
	outside := filepath.Join(golden.TempDir(t), "cold")
	dir := plantedStore(t, golden.Tiered, func(h *planted.Harm) { require.NoError(t, os.Rename(h.Path("tiered"), outside)) })
	for line, want := range map[string]int{
		"cat DIR": 1, "cat DIR --from 49152": 0, "export DIR": 1, "tail DIR": 0, "tail DIR -n 1000": 1, "get DIR --topic AmberAudit --key a0": 1,
		"stat DIR": 0, "diff DIR DIR": 1,
	} {
		status, _, errOut := call(t, onStore(t, line, dir)...)
		require.Equal(t, want, status, line)
		require.Regexp(t, "AmberAudit.*--tiered", errOut, line)
		status, _, errOut = call(t, onStore(t, line+" --tiered "+outside, dir)...)
		require.Equal(t, cli.StatusFine, status, line)
		require.NotContains(t, errOut, "not read", line)
	}
	require.Len(t, places(t, "cat DIR --tiered "+outside, dir), 135)
	status, _, errOut := call(t, "cat", dir, "--tiered", outside+"x")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "--tiered")
}

func TestLeftoverCompactionFilesAreNamed(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, golden.Compacted, func(h *planted.Harm) { h.Replace("config/topics.json", "COMPACTION", "DELETE") })
	status, out, errOut := call(t, "export", dir)
	require.Equal(t, cli.StatusFine, status)
	require.Equal(t, 71, strings.Count(out, "\n"))
	require.Regexp(t, "AmberPrices/0.*left over", errOut)
}

func importText(t *testing.T, text string) (dir, remarks string) {
	t.Helper()
	dir = filepath.Join(golden.TempDir(t), "new")
	require.NoError(t, os.WriteFile(dir+".in", []byte(text), 0o600))
	status, _, remarks := call(t, "import", dir, dir+".in", "--segment-size=65536", "--queue-segment-size=4000", "--index-slots=10", "--index-entries=500")
	require.Equal(t, cli.StatusFine, status, remarks)
	return dir, remarks
}

func TestImportJoinsArchivedMessagesWithThoseOfTheLog(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, golden.Tiered)
	all, early := places(t, "cat DIR", dir), mustWork(t, "export", dir)
	h := planted.New(t, dir)
	h.Xor("commitlog/00000000000000032768", 5000)
	_, fromCopies, _ := call(t, "export", dir, "--format", "raw")
	h.Remove("commitlog/00000000000000032768")
	lines := slices.Collect(strings.Lines(early + mustWork(t, "export", dir)))
	slices.Reverse(lines)
	for _, input := range []string{fromCopies, strings.Join(lines, "")} {
		imported, _ := importText(t, input)
		require.Equal(t, all, places(t, "cat DIR", imported))
	}
}

func TestResendResumesAmongArchivedMessages(t *testing.T) {
	t.Parallel()
	dir, cursor := golden.Unpack(t, golden.Tiered), filepath.Join(golden.TempDir(t), "cursor")
	for range 4 {
		mustWork(t, onStore(t, "resend DIR --in-place --topic AmberOrders --limit 40 --cursor "+cursor, dir)...)
	}
	require.Len(t, places(t, "cat DIR --topic AmberOrders", dir), 2*118)
}

func TestPutContinuesACompactedTopic(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, golden.Compacted)
	status, _, errOut := call(t, "put", dir, "--topic", "AmberPrices", "--body", "x")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "key")
	mustWork(t, onStore(t, "put DIR --topic AmberPrices --queue 1 --key new --body x", dir)...)
	require.Equal(t, []string{"AmberPrices/1/30"}, places(t, "get DIR --topic AmberPrices --key new", dir))
	require.Contains(t, mustWork(t, "export", dir, "--key", "new"), `"compacted":true`)
}
