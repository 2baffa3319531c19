package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestDiffIgnoresAnIndexEntryThatARestartRepeated(t *testing.T) {
	t.Parallel()
	dir, to := golden.UnpackMode(t, "controller-5.3.3"), filepath.Join(golden.TempDir(t), "new")
	status, _, errOut := call(t, "convert", dir, "--to", to)
	require.Zero(t, status, errOut)
	status, _, errOut = call(t, "diff", dir, to)
	require.Zero(t, status, errOut)
}

func TestOneMissingIndexEntryIsOneDifference(t *testing.T) {
	t.Parallel()
	lines := exportedLines(t, source(t, 8))
	for i := range lines {
		lines[i] = strings.Replace(lines[i], `"keys":"k"`, fmt.Sprintf(`"keys":"k%d"`, i), 1)
	}
	whole, _, _ := importSmall(t, lines)
	part, _, _ := importSmall(t, lines[1:])
	status, _, errOut := call(t, "diff", whole, part, "--details")
	require.Equal(t, cli.StatusFindings, status)
	require.Equal(t, 1, strings.Count(errOut, "warning: index/"), errOut)
	require.Contains(t, errOut, "entry 0 of the index: the second does not have it")
}

// importedWithout returns a store with the messages of another, apart from those at some places in its export.
func importedWithout(t *testing.T, dir string, leftOut ...int) string {
	t.Helper()
	var kept []string
	for i, line := range exportedLines(t, dir) {
		if !slices.Contains(leftOut, i) {
			kept = append(kept, line)
		}
	}
	to, status, errOut := importSmall(t, kept)
	require.Zero(t, status, errOut)
	return to
}

func TestDiffShowsOneLineForEachMessage(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, "")
	lines := exportedLines(t, dir)
	lines[2] = strings.Replace(lines[2], `"tags":"t2"`, `"tags":"edited"`, 1)
	lines[4] = strings.Replace(lines[4], `"queueId":0`, `"queueId":7`, 1)
	other, _, _ := importSmall(t, slices.Delete(lines, 1, 2))
	status, out, errOut := call(t, "diff", dir, other)
	require.Equal(t, cli.StatusFindings, status)
	require.Regexp(t, `^DIFFERENCE +TOPIC +QUEUE +QOFFSET STORED +KEYS +ID
only in first +A +1 +0 \S+ +m-1 +id1
changed +A +0 +1 \S+ +m-2 +id2
moved +B +0 +0 \S+ +m-4 +id4
`, out)
	require.Contains(t, out, "3 messages differ: compared 6 of the first with 5 of the second\n")
	require.NotRegexp(t, "consumequeue/|index/|commitlog/", out+errOut)
	require.Regexp(t, "(?s)consumequeue/.*index/", printed(t, cli.StatusFindings, "diff", dir, other, "--details"))

	_, out, errOut = call(t, "diff", other, dir, "--json")
	var line struct {
		Different []any
		Messages  struct {
			List []struct{ Store, Kind, Topic, Keys, ID string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(out), &line), "standard output has one object")
	require.NotEmpty(t, line.Different)
	require.Equal(t, "[{first changed A m-2 id2} {first moved B m-4 id4} {second only A m-1 id1}]", fmt.Sprint(line.Messages.List))
	require.Contains(t, errOut, `"file":"index/`)
}

func TestDiffTakesTheUsualSelection(t *testing.T) {
	t.Parallel()
	dir, _ := sixMessages(t, "")
	other := importedWithout(t, dir, 1, 2)
	require.Equal(t, "the same messages: compared 2 of the first with 2 of the second\n", printed(t, cli.StatusFine, "diff", dir, other, "-t", "B"))
	out := printed(t, cli.StatusFindings, "diff", dir, other, "--where", "body.amount >= 2")
	require.Equal(t, []string{"m-2"}, regexp.MustCompile(`m-\d`).FindAllString(out, -1))
	require.Contains(t, printed(t, cli.StatusFindings, "diff", other, dir, "--key=m-1", "--key=m-3", "--key=typo"), `1 of the 3 keys match no chosen message: ["typo"]`)
	require.Regexp(t, `(?s)nothing was compared.*in the second: no such topic: "b"`, printed(t, cli.StatusFine, "diff", dir, other, "-t", "b"))
	require.Contains(t, printed(t, cli.StatusFine, "diff", dir, other, "-t", "B", "-t", "C"), `no such topic: "C"`)
	require.Contains(t, printed(t, cli.StatusFindings, "diff", dir, other, "--max=1"), "only in first: 2 messages; --max -1 lists more than the first 1\n")
	require.Contains(t, printed(t, cli.StatusTrouble, "diff", dir, other, "-t", "B", "--details"), "leave one of them out")
	require.Contains(t, printed(t, cli.StatusTrouble, "diff", dir, other, "--export", "lost.jsonl"), "must be first or second")
}

func TestDiffTellsExpiredAndLaggingMessagesFromLostOnes(t *testing.T) {
	t.Parallel()
	master, slave := golden.Unpack(t, "rocketmq-4.9.7/clean"), golden.Unpack(t, "rocketmq-4.9.7/clean")
	require.NoError(t, os.Remove(filepath.Join(master, "commitlog", "00000000000000000000")))
	printed(t, cli.StatusFine, "put", master, "-t", "GoldenTiny", "--body", "late")
	out := printed(t, cli.StatusFindings, "diff", master, slave)
	require.Contains(t, out, "only in first, newer: 1 message from after the second log ends")
	require.Contains(t, out, "only in second, older: ")
	require.NotRegexp(t, "only in (first|second):", out)
	overlap := strings.Fields(strings.Join(regexp.MustCompile(`--(since|until) \S+`).FindAllString(out, -1), " "))
	require.Len(t, overlap, 4)
	require.Regexp(t, "^the same messages: compared [1-9]", printed(t, cli.StatusFine, append([]string{"diff", master, slave}, overlap...)...))
}

func TestDiffExportsWhatARepairHasCost(t *testing.T) {
	t.Parallel()
	before, after := golden.Unpack(t, "rocketmq-4.9.7/abort"), golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc")
	require.Equal(t, 1, strings.Count(printed(t, cli.StatusFindings, "diff", before, after, "--from=1"), "in the second: body CRC"))
	mustWork(t, "recover", after, "--on-damage", "cut-and-keep")
	status, lost, errOut := call(t, "diff", before, after, "--export", "first")
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, fmt.Sprintf("%d messages differ", strings.Count(lost, "\n")))
	_, gained, _ := call(t, "diff", before, after, "--export", "second")
	require.Empty(t, gained)
	joined, status, errOut := importSmall(t, append(exportedLines(t, after), strings.Split(strings.TrimSpace(lost), "\n")...))
	require.Zero(t, status, errOut)
	require.Contains(t, printed(t, cli.StatusFine, "diff", before, joined, "--export", "first"), "the same messages")
}

func TestDiffFindsTheMessagesOfABatchInItsImport(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	imported := importedWithout(t, dir)
	require.Contains(t, printed(t, cli.StatusFindings, "diff", dir, imported), "the same messages", "the records and units do differ")
	empty := openTiny(t).add("Other", 1, "")
	empty.stop()
	_, all, _ := call(t, "diff", empty.dir, dir, "--export", "second")
	require.Equal(t, mustWork(t, "export", dir), all)
}
