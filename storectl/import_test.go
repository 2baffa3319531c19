package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/rocketstoretest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func tempFile(t *testing.T, content ...string) string {
	t.Helper()
	name := filepath.Join(golden.TempDir(t), "file")
	require.NoError(t, os.WriteFile(name, []byte(strings.Join(content, "")), 0o600))
	return name
}

func exportedLines(t *testing.T, dir string) []string {
	t.Helper()
	status, out, errOut := call(t, "export", dir)
	require.Zero(t, status, errOut)
	return slices.Collect(strings.Lines(out))
}

// importSmall imports lines into a new store with small files.
func importSmall(t *testing.T, lines []string, more ...string) (dir string, status int, errOut string) {
	t.Helper()
	dir = filepath.Join(golden.TempDir(t), "new")
	sizes := strings.Fields("--segment-size 262144 --queue-segment-size 1000 --index-slots 100 --index-entries 400")
	status, _, errOut = call(t, slices.Concat([]string{"import", dir, tempFile(t, lines...)}, sizes, more)...)
	return dir, status, errOut
}

func TestImportRestoresTheOrderOfRealStores(t *testing.T) {
	t.Parallel()
	for name, dialect := range map[string]string{"rocketmq-3.1.4/clean": "3.1", "rocketmq-4.9.7/clean": "4.9", "rocketmq-5.3.3/lmq": "5.3"} {
		from := golden.Unpack(t, name)
		lines := exportedLines(t, from)
		slices.Sort(lines)
		to, status, errOut := importSmall(t, append(lines, lines[:3]...), "--dialect", dialect)
		require.Zero(t, status, errOut)
		require.Contains(t, errOut, "repeated records that were skipped: 3")
		require.Equal(t, logOf(t, from), logOf(t, to), name)
	}
}

func TestAnEditedLineIsFoundWhereItSays(t *testing.T) {
	t.Parallel()
	lines := exportedLines(t, golden.Unpack(t, "rocketmq-5.3.3/crc"))
	lines[5] = strings.TrimSuffix(lines[5], "}\n") + `,"topic":"Orders","queueId":11,"tags":"paid","keys":"a b"}`
	dir, status, errOut := importSmall(t, lines, "--dialect", "5.3")
	require.Zero(t, status, errOut)
	status, out, _ := call(t, "check", dir)
	require.Zero(t, status, out)
	_, out, _ = call(t, "get", dir, "--topic", "Orders", "--key", "b")
	require.Regexp(t, `Orders +11 +0 \S+ paid +a b`, out)
	stored, computed, ok := commitlog.PropertyCRC(recordsOf(t, dir, "Orders")[0].AppendTo(nil))
	require.True(t, ok)
	require.Equal(t, computed, stored)
}

func TestAFailedImportLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	lines := exportedLines(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))
	dir, status, errOut := importSmall(t, []string{lines[0], "{"})
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "file: record 2: line 2: ")
	require.NoDirExists(t, dir)
	dir, status, errOut = importSmall(t, lines, "--segment-size", "4096")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "raise --segment-size")
	require.NoDirExists(t, dir)
}

func TestImportSendsJoinedPartsInStoredOrder(t *testing.T) {
	t.Parallel()
	from, to := source(t, 24), filepath.Join(golden.TempDir(t), "to")
	lines, cursor := exportedLines(t, from), filepath.Join(golden.TempDir(t), "cursor")
	ns := startBroker(t, "--store", to)
	status, _, errOut := call(t, "import", "-n", ns, "--cursor", cursor, tempFile(t, slices.Concat(lines[9:16], lines[:9])...))
	require.Zero(t, status, errOut)
	_, _, errOut = call(t, "import", "-n", ns, "--cursor", cursor, tempFile(t, slices.Concat(lines[:3], lines[4:])...))
	require.Contains(t, errOut, "the cursor belongs to another input: use the same input, or a new cursor file")
	status, _, errOut = call(t, "import", "-n", ns, "--cursor", cursor, tempFile(t, lines...))
	require.Zero(t, status, errOut)
	require.EqualValues(t, 24, compareSent(t, recordsOf(t, from, "T"), recordsOf(t, to, "T")))
}

func TestReleasedCursorsStillWork(t *testing.T) {
	t.Parallel()
	from, to := source(t, 4), filepath.Join(golden.TempDir(t), "to")
	records, lines := recordsOf(t, from), exportedLines(t, from)
	_, out, _ := call(t, "export", from, "--cursor", tempFile(t, fmt.Sprintf(`{"next":%d}`, records[3].PhysicalOffset)))
	require.Equal(t, lines[3], out)

	slices.Reverse(lines) // a cursor without "sorted" counts in input order
	cursor := tempFile(t, `{"records":2,"sent":[3],"first":"`+transfer.Fingerprint(records[3].AppendTo(nil))+`"}`)
	status, _, errOut := call(t, "import", "-n", startBroker(t, "--store", to), "--cursor", cursor, tempFile(t, lines...))
	require.Zero(t, status, errOut)
	sent := recordsOf(t, to, "T")
	require.Len(t, sent, 1)
	require.Equal(t, records[1].Body, sent[0].Body)

	status, _, errOut = call(t, "export", from, "--cursor", cursor)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "not a cursor of this verb")
}

func TestAStreamingImportSendsTheRecordsBeforeAnError(t *testing.T) {
	t.Parallel()
	input := tempFile(t, append(exportedLines(t, source(t, 2)), "{")...)
	status, out, _ := call(t, "import", "-n", startBroker(t), "--json", "--stream", input)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, out, `"sent":2,`)
}

func TestAConsumerReceivesEverythingThatWasImported(t *testing.T) {
	t.Parallel()
	lines := exportedLines(t, source(t, 12))
	lines[4] = strings.Replace(lines[4], `"queueId":0`, `"queueId":11`, 1)
	dir, status, errOut := importSmall(t, slices.Concat(lines[9:], lines[:9]))
	require.Zero(t, status, errOut)
	status, out, _ := call(t, "check", dir)
	require.Zero(t, status, out)
	mq := rocketstoretest.StartWith(t, &rocketstoretest.Options{Broker: broker.Options{Dir: dir}})
	status, out, errOut = consumeVerb(t, "-n", mq.NameServerAddr(), "-t", "T", "--from", "first", "--count", "12", "--json")
	require.Zero(t, status, errOut)
	require.Equal(t, 12, strings.Count(out, "\n"))
	require.Contains(t, out, `"queue":11,`)
}

func TestAnEmptyInputIsPointedOut(t *testing.T) {
	t.Parallel()
	_, status, errOut := importSmall(t, nil)
	require.Zero(t, status)
	require.Contains(t, errOut, "the input has no records")
}

func TestImportUnpacksBatchesOrSaysThatItCannot(t *testing.T) {
	t.Parallel()
	from := golden.Unpack(t, "rocketmq-5.3.3/batchcq")
	_, status, errOut := importSmall(t, exportedLines(t, from), "--dialect", "5.3")
	require.Zero(t, status, errOut)
	_, status, errOut = importSmall(t, []string{succeed(t, "export", from, "--body", "redacted")}, "--dialect", "5.3")
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "consumers get each as one message: 34")
}

func TestExportWithStateMovesAStoreOrIsRefusedByName(t *testing.T) {
	t.Parallel()
	from := golden.Unpack(t, "rocketmq-3.1.4/clean")
	export := succeed(t, "export", from, "--state")
	to, status, errOut := importSmall(t, []string{export})
	require.Zero(t, status, errOut)
	require.Equal(t, logOf(t, from), logOf(t, to))
	require.DirExists(t, filepath.Join(to, "transaction"), "the dialect is the source's")

	for _, more := range [][]string{{"--topic", "T"}, {"--cursor", filepath.Join(to, "cursor")}, {"--removed"}, {"--format", "raw"}, {"--body", "redacted"}} {
		status, out, errOut := call(t, append([]string{"export", from, "--state"}, more...)...)
		require.Equal(t, cli.StatusTrouble, status)
		require.Empty(t, out)
		require.Contains(t, errOut, "cannot be used with "+more[0])
	}
	cluster := rocketstoretest.Start(t)
	for _, mode := range []string{"--keep-going", "--stream"} {
		status, _, errOut = call(t, "import", "-n", cluster.NameServerAddr(), mode, tempFile(t, export))
		require.Equal(t, cli.StatusTrouble, status)
		require.Contains(t, errOut, "the export has state")
	}
}
