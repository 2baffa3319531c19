package main

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// storeWithLogs creates a store with seven segments in two directories.
func storeWithLogs(t *testing.T) (dir string, logs []string) {
	t.Helper()
	disk := golden.TempDir(t)
	dir, logs = filepath.Join(t.TempDir(), "store"), []string{filepath.Join(disk, "a"), filepath.Join(disk, "b")}
	for i := range 13 {
		args := []string{"put", dir, "--topic", "T", "--key", "k" + strconv.Itoa(i), "--body", strings.Repeat("x", 30000)}
		if i == 0 {
			args = append(args, "--commitlog", strings.Join(logs, ","), "--segment-size", "65536", "--queue-segment-size", "1000",
				"--index-slots", "20", "--index-entries", "40")
		}
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusFine, status, errOut)
	}
	return dir, logs
}

// Each verb finds a log outside the store, through the flag or through the store's marker.
func TestEveryVerbFindsTheLogDirectories(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir, logs := storeWithLogs(t)
	for _, log := range logs {
		entries, err := os.ReadDir(log)
		require.NoError(t, err)
		require.GreaterOrEqual(t, len(entries), 3)
	}
	require.NoDirExists(t, filepath.Join(dir, "commitlog"))
	out := golden.TempDir(t)
	flags := []string{"--commitlog", logs[0], "--commitlog", logs[1]}
	works := func(args ...string) {
		t.Helper()
		status, text, errOut := call(t, args...)
		want := cli.StatusFine
		if args[0] == "why" || slices.Contains(args, "cut") { // no group has read the message, and a cut loses some
			want = cli.StatusFindings
		}
		require.Equal(t, want, status, "%s: %s%s", args, text, errOut)
	}
	for _, args := range [][]string{
		{"identify", dir},
		{"check", dir},
		{"explain", dir, "commitlog/00000000000000065536", "4"},
		{"stat", dir},
		{"top", dir},
		{"queues", dir},
		{"index", dir},
		{"tx", dir},
		{"plan", dir},
		{"report", dir, "-o", filepath.Join(out, "page.html")},
		{"cat", dir},
		{"get", dir, "--topic", "T", "--queue", "0", "--queue-offset", "12"},
		{"why", dir, "T", "0", "3"},
		{"tail", dir},
		{"export", dir},
		{"diff", dir, dir},
		{"rebuild", dir, "--to", filepath.Join(out, "new")},
		{"swap", dir, "--from", filepath.Join(out, "new")},
		{"snapshot", dir, "--to", filepath.Join(out, "snapshot")},
		{"repair", dir, "cut", "196608"},
		{"repair", dir, "--undo"},
		{"expire", dir, "--max-bytes", "400000", "--dry-run"},
		{"expire", dir, "--max-bytes", "400000"},
		{"recover", dir},
		{"check", dir},
	} {
		works(args...)
		switch args[0] {
		case "rebuild", "snapshot": // their directory is there now
			require.NoError(t, os.RemoveAll(args[3]))
		case "repair", "swap":
			continue // nothing is left to do
		}
		works(append(args, flags...)...)
	}
}

// A snapshot is a store of its own: it has the whole log, and opening it touches no file of the original.
func TestSnapshotHoldsTheLogOfAllDirectories(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir, logs := storeWithLogs(t)
	for _, share := range []string{"auto", "link", "copy"} {
		to := filepath.Join(filepath.Dir(logs[0]), share)
		status, _, errOut := call(t, "snapshot", dir, "--to", to, "--share", share)
		require.Equal(t, cli.StatusFine, status, errOut)
		status, _, errOut = call(t, "put", to, "--topic", "T", "--body", "only here")
		require.Equal(t, cli.StatusFine, status, errOut)
		status, text, errOut := call(t, "check", to)
		require.Equal(t, cli.StatusFine, status, text+errOut)
		require.Contains(t, text, "14 records")
	}
	_, text, _ := call(t, "check", dir)
	require.Contains(t, text, "13 records")
}

func TestLogDirectoryThatIsGoneIsNamed(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir, logs := storeWithLogs(t)
	require.NoError(t, os.Rename(logs[1], logs[1]+"-away"))
	for _, verb := range []string{"check", "plan", "recover", "cat"} {
		status, text, errOut := call(t, verb, dir)
		require.NotEqual(t, cli.StatusFine, status, verb)
		require.Contains(t, text+errOut, logs[1]+" is not there", verb)
		require.Contains(t, text+errOut, "--commitlog", verb)
	}
	require.NoDirExists(t, logs[1])
}
