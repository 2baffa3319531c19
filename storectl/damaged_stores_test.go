package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
)

// If commitlog is a file, no verb may report a healthy store or a missing record.
func TestAFileInThePlaceOfTheLogIsNoHealthyStore(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "commitlog")))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "commitlog"), []byte("x"), 0o600))
	status, out, errOut := call(t, "check", dir)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, out, "error: commitlog: offset 0: damaged file: is a file instead of a folder\n")
	require.Contains(t, out, "verdict       not healthy, and some files could not be read: 1 error")
	require.Contains(t, errOut, "not a directory")
	status, out, errOut = call(t, "get", dir, "--offset", "0")
	require.Equal(t, cli.StatusTrouble, status)
	require.NotContains(t, out+errOut, "no such record")
	_, _, errOut = call(t, "identify", dir)
	require.Equal(t, 1, strings.Count(errOut, "commitlog: offset 0: unreadable"))
	status, _, errOut = call(t, "report", dir, "-o", filepath.Join(golden.TempDir(t), "page"))
	require.Equal(t, cli.StatusTrouble, status)
	require.Equal(t, 1, strings.Count(errOut, "open commitlog"), errOut)
}

// A missing log must be reported, because opening would discard everything that points to it.
func TestALogThatIsGoneIsAnErrorOfItsOwn(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"rocketmq-3.1.4/mid-transaction", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/clean"} {
		dir := golden.Unpack(t, name)
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "commitlog")))
		status, out, _ := call(t, "check", dir)
		require.Equal(t, cli.StatusFindings, status)
		require.Regexp(t, `(?m)^error: commitlog: offset 0: empty commit log: the log is empty, but queues, index or redo log refer to records up to \d+$`, out)
		require.Regexp(t, `the commit log is missing(?s:.*)to do: +2. start no broker; bring the log back.*; if it is gone for good, see the flag --start-anew of recover\n`, out)
	}
}

// Read-only verbs create no file, not even the lock file.
func TestARepairThatIsOnlyTriedMakesNoFile(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/abort")
	require.NoFileExists(t, filepath.Join(dir, "lock"))
	before := golden.Snapshot(t, dir)
	for _, args := range [][]string{{"--list"}, {"skip", "--dry-run"}, {"drop", "--dry-run"}, {"restore", "--dry-run"}, {"cut", "--dry-run"}} {
		status, _, errOut := call(t, append([]string{"repair", dir}, args...)...)
		require.NotEqual(t, cli.StatusTrouble, status, errOut)
		require.Equal(t, before, golden.Snapshot(t, dir), args)
	}
	status, _, errOut := call(t, "repair", dir, "--undo", "--dry-run")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "--dry-run goes with")
}

// If the stored progress is unreadable, the half messages are still listed and the file is a finding.
func TestTransactionsAreListedWithoutTheStoredProgress(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	want, _, _ := rows[look.TxRow](t, "tx", dir)
	for _, name := range []string{"consumerOffset.json", "consumerOffset.json.bak"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "config", name), nil, 0o600))
	}
	got, findings, status := rows[look.TxRow](t, "tx", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, findings, `"kind":"damaged file"`)
	require.GreaterOrEqual(t, len(got), len(want))
	status, out, _ := call(t, "recover", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Equal(t, 1, strings.Count(out, "consumerOffset.json: offset 0"), out)
}

// Damage in one of two stores is reported once and names the store.
func TestADiffSaysInWhichStoreTheDamageIs(t *testing.T) {
	t.Parallel()
	good, bad := golden.Unpack(t, "rocketmq-4.9.7/abort"), golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc")
	_, _, errOut := call(t, "diff", good, bad)
	require.Equal(t, 1, strings.Count(errOut, "in the second: body CRC does not match"), errOut)
	_, _, errOut = call(t, "diff", bad, good)
	require.Equal(t, 1, strings.Count(errOut, "in the first: body CRC does not match"), errOut)
}

// Links to parent folders must not make a snapshot loop or copy files twice.
func TestASnapshotFollowsNoLoop(t *testing.T) {
	t.Parallel()
	dir, to := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "to")
	for _, folder := range []string{"", "consumequeue", "config"} {
		for name, target := range map[string]string{"a": ".", "b": ".", "c": ".."} {
			ostest.Symlink(t, target, filepath.Join(dir, folder, name))
		}
	}
	status, _, errOut := call(t, "snapshot", dir, "--to", to)
	require.Equal(t, cli.StatusFindings, status, errOut)
	require.Contains(t, errOut, "a link to one of its parent folders")
	require.Contains(t, errOut, "c: offset 0: foreign file: a link with a name that no store uses")
	require.NoDirExists(t, filepath.Join(to, "consumequeue", "a"))
	require.NoDirExists(t, filepath.Join(to, "c"))
}

// A file of the wrong type or a broken link is a finding, and the check continues.
func TestWhatIsInAnothersPlaceIsAFinding(t *testing.T) {
	t.Parallel()
	const queue = "consumequeue/GoldenTiny/0/00000000000000000000"
	for _, tt := range []struct {
		name, at, want string
		put            func(file string) error
	}{
		{"a link that leads nowhere", queue, "warning: " + queue + ": offset 0: foreign file: a broken link instead of a regular file", func(f string) error { return os.Symlink("/nowhere/at/all", f) }},
		{"a link in a circle", "commitlog/00000000000000524288", "warning: commitlog/00000000000000524288: offset 0: foreign file: a broken link instead of a regular file", func(f string) error { return os.Symlink(filepath.Base(f), f) }},
		{"a link for an index file", "index/20261129203500354", "warning: index/20261129203500354: offset 0: foreign file: a broken link instead of a regular file", func(f string) error { return os.Symlink(filepath.Base(f), f) }},
		{"a folder for a segment", "commitlog/00000000000000524288", "a folder instead of a regular file", func(f string) error { return os.Mkdir(f, 0o750) }},
		{"a folder for the checkpoint", "checkpoint", "error: checkpoint: offset 0: damaged file: is a folder instead of a regular file", func(f string) error { return os.Mkdir(f, 0o750) }},
		{"a link for the checkpoint", "checkpoint", "error: checkpoint: offset 0: damaged file: is a broken link instead of a regular file", func(f string) error { return os.Symlink("checkpoint", f) }},
		{"a file for the index", "index", "error: index: offset 0: damaged file: is a file instead of a folder", func(f string) error { return os.WriteFile(f, nil, 0o600) }},
		{"a link for the queues", "consumequeue", "error: consumequeue: offset 0: damaged file: is a broken link instead of a folder", func(f string) error { return os.Symlink("nowhere", f) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
			file := filepath.Join(dir, filepath.FromSlash(tt.at))
			require.NoError(t, os.RemoveAll(file))
			if strings.HasPrefix(tt.name, "a link") {
				ostest.NeedSymlinks(t)
			}
			require.NoError(t, tt.put(file))
			status, out, errOut := call(t, "check", dir)
			require.Equal(t, cli.StatusFindings, status, errOut)
			require.Equal(t, 1, strings.Count(out, tt.want), out)
			require.Contains(t, out, "verdict       not healthy: ")
		})
	}
}

// Swapped index files are recognized by their first offsets.
func TestIndexFilesThatWereExchangedAreFound(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	first, second := filepath.Join(dir, "index", "20261129203500354"), filepath.Join(dir, "index", "20261129203501297")
	require.NoError(t, os.Rename(first, first+".x"))
	require.NoError(t, os.Rename(second, first))
	require.NoError(t, os.Rename(first+".x", second))
	status, out, _ := call(t, "check", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, out, "warning: index/20261129203501297: offset 16: index header does not match: the file starts at log offset 0, before the older file 20261129203500354: were they swapped?")
}

// The summary counts skipped damage and gives the same advice as plan and recover.
func TestTheSummaryOfCheckCountsAWrongPlaceInTheMiddle(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	f, err := os.OpenFile(filepath.Join(dir, "commitlog", "00000000000000000000"), os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte{0x11, 0x22, 0x33, 0x44}, 28+4) // of the first record
	require.NoError(t, err)
	require.NoError(t, f.Close())
	status, out, _ := call(t, "check", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, out, "(damaged ranges skipped: 1)")
	require.NotContains(t, out, "0 damaged")
	require.Contains(t, out, "repair "+dir+" --accept-loss")
}

// Opening for writing follows neither links to data files nor links out of the store. Both check and plan report them.
func TestCheckReportsTheLinksThatOpeningDoesNotFollow(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		at   string
		away bool // the link leads out of the store
		plan string
	}{
		{at: "commitlog/00000000000000262144", plan: "is not a regular file but a symbolic link"},
		{at: "consumequeue/GoldenTiny/0/00000000000000000000", plan: "is not a regular file but a symbolic link"},
		{at: "index/20261129203500354", plan: "is not a regular file but a symbolic link"},
		{at: "consumequeue/GoldenTiny", plan: "consumequeue/GoldenTiny"},
		{at: "consumequeue/GoldenTiny/0", plan: "consumequeue/GoldenTiny/0"},
		{at: "consumequeue", away: true, plan: "consumequeue"},
		{at: "config", away: true, plan: "config"},
		{at: "checkpoint", away: true, plan: "checkpoint"},
	} {
		t.Run(tt.at, func(t *testing.T) {
			dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
			file, moved := filepath.Join(dir, filepath.FromSlash(tt.at)), filepath.Join(dir, "elsewhere")
			if tt.away {
				moved = filepath.Join(golden.TempDir(t), "elsewhere")
			}
			require.NoError(t, os.Rename(file, moved))
			target, err := filepath.Rel(filepath.Dir(file), moved)
			require.NoError(t, err)
			ostest.Symlink(t, target, file)
			status, out, errOut := call(t, "check", dir)
			require.Equal(t, cli.StatusFindings, status, errOut)
			require.Equal(t, 1, strings.Count(out, "warning: "+tt.at+": offset 0: is a symbolic link"), out)
			_, out, errOut = call(t, "plan", dir)
			require.Contains(t, out+errOut, tt.plan)
		})
	}
	// A link to another folder inside the store is fine.
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	require.NoError(t, os.Rename(filepath.Join(dir, "index"), filepath.Join(dir, "elsewhere")))
	ostest.Symlink(t, "elsewhere", filepath.Join(dir, "index"))
	status, out, errOut := call(t, "check", dir)
	require.Equal(t, cli.StatusFine, status, out+errOut)
	status, out, errOut = call(t, "plan", dir)
	require.Equal(t, cli.StatusFine, status, out+errOut)
}

func TestUnreadableStorageNeverPassesForEmpty(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ mode, files, reason, verbs string }{
		{"dledger-4.9.7", "dledger-*/data/*", "dledger", "check cat export snapshot"},
		{"rocksdb-5.3.3", "consumequeue/MANIFEST-*", "rocksdb", "check queues snapshot"},
	} {
		dir := golden.UnpackMode(t, tt.mode)
		files, err := filepath.Glob(filepath.Join(dir, filepath.FromSlash(tt.files)))
		require.NoError(t, err)
		require.NotEmpty(t, files)
		for _, name := range files {
			require.NoError(t, os.WriteFile(name, bytes.Repeat([]byte{0xAB}, 4096), 0o600))
		}
		for verb := range strings.FieldsSeq(tt.verbs) {
			args := []string{verb, dir}
			if verb == "snapshot" {
				args = append(args, "--to", filepath.Join(golden.TempDir(t), "new"))
			}
			status, out, errOut := call(t, args...)
			require.NotZero(t, status, "%s of %s", verb, tt.mode)
			require.Contains(t, strings.ToLower(out+errOut), tt.reason, verb)
		}
	}
}
