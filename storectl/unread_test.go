package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// onStore splits a command line, and replaces DIR with a store and NEW with a new path.
func onStore(t *testing.T, line, dir string) []string {
	t.Helper()
	args := strings.Fields(line)
	for i, arg := range args {
		switch arg {
		case "DIR":
			args[i] = dir
		case "NEW":
			args[i] = filepath.Join(golden.TempDir(t), "new")
		}
	}
	return args
}

func TestASelectionOfUnaffectedMessagesIsComplete(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, golden.Compacted)
	for _, line := range []string{
		"cat DIR --topic AmberPlain", "export DIR --topic AmberPlain", "tail DIR --topic AmberPlain -n 1000", "queues DIR --topic AmberPlain",
		"cat DIR --topic AmberPrices --queue 2", "get DIR --offset 49152", "get DIR --topic AmberPrices --queue 0 --queue-offset 70",
		"get DIR --topic AmberPlain --time 2020-01-01", "tx DIR --json",
	} {
		status, _, errOut := call(t, onStore(t, line, dir)...)
		require.Equal(t, cli.StatusFine, status, line)
		require.Regexp(t, `^(.*passes --queue.*\n.*the store covers.*\n)?$`, errOut, line)
	}
}

func TestAnEmptyCompactionFolderIsQuiet(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/clean")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "compaction", "compactionLog"), 0o750))
	planted.New(t, dir).Write("compaction/position-checkpoint", `{"empty":true,"queueOffsetMap":{}}`)
	for _, line := range []string{"cat DIR", "check DIR", "stat DIR", "snapshot DIR --to NEW", "diff DIR DIR", "recover DIR", "put DIR --topic T --body x"} {
		status, out, errOut := call(t, onStore(t, line, dir)...)
		require.Equal(t, cli.StatusFine, status, line)
		require.NotRegexp(t, "compacted|not read", out+errOut, line)
	}
}

func TestASnapshotWithoutItsTieredStorageIsIncomplete(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, golden.Tiered, func(h *planted.Harm) { h.Remove("tiered") })
	status, _, errOut := call(t, onStore(t, "snapshot DIR --to NEW", dir)...)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "tieredStoreFilePath")
}

// readingVerbs has a call of each verb that reads a store.
var readingVerbs = []string{
	"cat DIR", "export DIR", "tail DIR", "get DIR --offset 0", "why DIR T 0 0", "queues DIR", "index DIR", "stat DIR", "top DIR", "tx DIR",
	"identify DIR", "check DIR", "report DIR -o NEW", "diff DIR DIR", "convert DIR --to NEW", "snapshot DIR --to NEW", "rebuild DIR --to NEW",
	"explain DIR checkpoint 0", "expire DIR --dry-run", "plan DIR", "recover DIR",
}

func TestEveryVerbSaysThatTheLogIsMissing(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	empty := func(h *planted.Harm) { h.Remove("commitlog"); require.NoError(t, os.Mkdir(h.Path("commitlog"), 0o750)) }
	for name, do := range map[string]func(*planted.Harm){
		"absent":     func(h *planted.Harm) { h.Remove("commitlog") },
		"crashed":    func(h *planted.Harm) { h.Remove("commitlog"); h.Remove("index"); h.Write("abort", "") },
		"empty":      empty,
		"only zeros": func(h *planted.Harm) { empty(h); h.Write(planted.Log0, ""); h.Cut(planted.Log0, 262144) },
		"broken link": func(h *planted.Harm) {
			h.Remove("commitlog")
			ostest.Symlink(t, "gone", h.Path("commitlog"))
		},
	} {
		dir := plantedStore(t, planted.Store49, do)
		for _, line := range readingVerbs {
			status, out, errOut := call(t, onStore(t, line, dir)...)
			require.NotEqual(t, cli.StatusFine, status, "%s: %s", name, line)
			if !strings.HasPrefix(line, "plan") && !strings.HasPrefix(line, "recover") {
				out = "" // only their reports hold refusals
			}
			require.Contains(t, out+errOut, "the log is missing", "%s: %s", name, line)
			require.NotContains(t, out+errOut, "like the log", "%s: %s", name, line)
		}
		if name != "broken link" {
			_, out, _ := call(t, "check", dir)
			require.Regexp(t, `(?m)^error: commitlog: .*empty commit log`, out)
			require.Equal(t, [][]string{{"check", dir, "--json"}}, commandsIn(t, out), "no repair helps")
		}
	}
}

func TestAFolderThatLooksLikeTheLogIsNamedWithItsFlag(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	moveTo := func(name string) func(*planted.Harm) {
		return func(h *planted.Harm) {
			h.Move("commitlog", "moving")
			require.NoError(t, os.MkdirAll(filepath.Dir(h.Path(name)), 0o750))
			h.Move("moving", name)
		}
	}
	flag := regexp.MustCompile(`like the log: add --commitlog '([^']*)'`)
	for name, do := range map[string]func(*planted.Harm){
		"commitlog.bak": moveTo("commitlog.bak"), "CommitLog_old": moveTo("CommitLog_old"), "old log; 1": moveTo("old log; 1"),
		"mnt/DIR/data": moveTo("mnt/DIR/data"), "commitlog/commitlog": moveTo("commitlog/commitlog"),
		"beside": func(h *planted.Harm) {
			moveTo("beside")(h)
			ostest.Symlink(t, "gone", h.Path("commitlog"))
		},
		"a, b": func(h *planted.Harm) {
			moveTo("a")(h)
			require.NoError(t, os.Mkdir(h.Path("b"), 0o750))
			h.Move("a/"+filepath.Base(planted.Log1), "b/"+filepath.Base(planted.Log1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, whole, _ := call(t, "cat", golden.Unpack(t, planted.Store49))
			dir := plantedStore(t, planted.Store49, do)
			for _, verb := range []string{"cat", "check", "queues"} {
				_, _, errOut := call(t, verb, dir)
				require.Contains(t, errOut, name+" look")
				status, out, errOut := call(t, "cat", dir, "--commitlog", flag.FindStringSubmatch(errOut)[1])
				require.Equal(t, cli.StatusFine, status, errOut)
				require.Equal(t, whole, out)
			}
			_, out, _ := call(t, "recover", dir)
			require.Contains(t, out, name+" look")
			mustWork(t, commandsIn(t, out)[0]...)
			status, out, errOut := call(t, "cat", dir)
			require.Equal(t, cli.StatusFine, status, errOut)
			require.Equal(t, whole, out)
		})
	}
}

func TestOtherFoldersWithRecordsDoNotPassForTheLog(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, golden.Compacted, func(h *planted.Harm) {
		require.NoError(t, os.Mkdir(h.Path("lost+found"), 0o750))
		h.Move("commitlog", "lost+found/commitlog")
		h.Move("consumequeue/AmberPlain", "units")
	})
	_, _, errOut := call(t, "cat", dir)
	require.Contains(t, errOut, "the log is missing")
	require.NotContains(t, errOut, "like the log")
}

func TestAStoreThatNeverHadAMessageLacksNoLog(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Move("commitlog", "old") })
	mustWork(t, "recover", dir, "--start-anew")
	for _, line := range readingVerbs {
		status, out, errOut := call(t, onStore(t, line, dir)...)
		require.NotContains(t, out+errOut, "the log is missing", line)
		if !slices.Contains([]string{"get", "why", "convert"}, strings.Fields(line)[0]) { // these need a message
			require.Equal(t, cli.StatusFine, status, "%s: %s%s", line, out, errOut)
		}
	}
}

func TestRepairsRefuseAStoreWithoutItsLog(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { require.NoError(t, os.Rename(h.Path("commitlog"), h.Path("old"))) })
	for _, repair := range []string{"cut", "skip", "drop"} {
		status, _, errOut := call(t, "repair", dir, repair)
		require.NotZero(t, status, repair)
		require.Contains(t, errOut, "the log is missing")
		require.Contains(t, errOut, "add --commitlog "+remedy.Quote(dir+"/old"))
		require.NotContains(t, errOut, "DIR")
	}
	require.NoDirExists(t, filepath.Join(dir, "lost+found"))
}

// The flag --commitlog splits its value at commas, and reads double quotes as CSV does.
func TestAdviceNamesALogWhosePathHasACommaOrAQuote(t *testing.T) {
	ostest.SkipOnWindows(t, "allows no quote in a name")
	longtest.Only(t)
	t.Parallel()
	flag := regexp.MustCompile(`like the log: add --commitlog ('[^']*'|[^\s;]+)`)
	for _, name := range []string{"orders,2026", `the "old" store`} {
		dir := filepath.Join(golden.TempDir(t), name)
		require.NoError(t, os.Rename(golden.Unpack(t, planted.Store49), dir))
		_, whole, _ := call(t, "cat", dir)
		h := planted.New(t, dir)
		h.Move("commitlog", "old")

		_, _, errOut := call(t, "cat", dir)
		value := strings.Trim(flag.FindStringSubmatch(errOut)[1], "'")
		require.Equal(t, whole, mustWork(t, "cat", dir, "--commitlog", value))

		_, out, _ := call(t, "recover", dir)
		mustWork(t, commandsIn(t, out)[0]...)
		require.Equal(t, whole, mustWork(t, "cat", dir))

		require.NoError(t, os.RemoveAll(h.Path("consumequeue")))
		require.NotEmpty(t, adviceOfCheck(t, dir, "--commitlog", value))
		followCheck(t, dir, "--commitlog", value)
	}
}

func TestALogDirectoryThatDoesNotExistIsNamed(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(h *planted.Harm) { h.Move("commitlog", "old") })
	for _, verb := range []string{"cat", "check", "queues"} {
		status, out, errOut := call(t, verb, dir, "--commitlog", "no-such-disk")
		require.NotEqual(t, cli.StatusFine, status, verb)
		require.Contains(t, out+errOut, "no-such-disk", verb)
	}
}
