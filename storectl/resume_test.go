package main

import (
	"bytes"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/workdir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// idleStore returns a store whose files were last modified long ago.
func idleStore(t *testing.T) string {
	t.Helper()
	dir := golden.Unpack(t, planted.Store49)
	for name := range contents(t, dir) {
		require.NoError(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Unix(1e9, 0)))
	}
	return dir
}

func newPath(t *testing.T) string {
	t.Helper()
	return filepath.Join(golden.TempDir(t), "new")
}

func importArgs(to, input string) []string {
	return append(strings.Fields("import --segment-size 65536 --queue-segment-size 1000 --index-slots 100 --index-entries 400"), to, input)
}

// countSteps runs a verb and returns how often it looked for an interruption.
func countSteps(t *testing.T, args ...string) int {
	t.Helper()
	const many = 1 << 30
	ctx := newCountdown(t.Context(), many)
	require.Equal(t, cli.StatusFine, run(ctx, args, io.Discard, t.Output()))
	return many - ctx.left
}

func interruptAt(t *testing.T, step int, args ...string) {
	t.Helper()
	var problems bytes.Buffer
	require.Equal(t, cli.StatusTrouble, run(newCountdown(t.Context(), step), args, io.Discard, &problems))
	require.Contains(t, problems.String(), "run the same command to resume")
}

// killedVerb names the variable that makes a child process run a verb and kill itself. It holds the step and the arguments.
const killedVerb = "STORECTL_KILLED_VERB"

func killAt(t *testing.T, step int, args ...string) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAResumedVerbEqualsAnUnbrokenRun$")
	child.Env = append(os.Environ(), killedVerb+"="+strconv.Itoa(step)+"\n"+strings.Join(args, "\n"))
	out, err := child.CombinedOutput()
	require.Error(t, err)
	require.Empty(t, string(out))
}

func runUntilKilled(t *testing.T, words []string) {
	t.Helper()
	step, err := strconv.Atoi(words[0])
	require.NoError(t, err)
	self, err := os.FindProcess(os.Getpid())
	require.NoError(t, err)
	run(&countdown{Context: t.Context(), left: step, cancel: func() { _ = self.Kill() }}, words[1:], io.Discard, io.Discard)
}

// requireSameFiles compares two directories, except for the store's marker, which describes its last run.
func requireSameFiles(t *testing.T, wantDir, gotDir string) {
	t.Helper()
	want, got := contents(t, wantDir), contents(t, gotDir)
	var differ []string
	for _, name := range slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(got))) {
		if want[name] != got[name] && filepath.ToSlash(name) != layout.Marker {
			differ = append(differ, name)
		}
	}
	require.Empty(t, differ)
	require.Equal(t, slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got)))
}

func TestAResumedVerbEqualsAnUnbrokenRun(t *testing.T) {
	longtest.Only(t)
	if command := os.Getenv(killedVerb); command != "" {
		runUntilKilled(t, strings.Split(command, "\n"))
		return
	}
	dir := idleStore(t)
	input, withState := exportOf(t, dir), tempFile(t, succeed(t, "export", dir, "--state"))
	for verb, args := range map[string]func(to string) []string{
		"rebuild":         func(to string) []string { return []string{"rebuild", dir, "--to", to} },
		"snapshot":        func(to string) []string { return []string{"snapshot", dir, "--to", to, "--share", "copy"} },
		"import":          func(to string) []string { return importArgs(to, input) },
		"import of state": func(to string) []string { return importArgs(to, withState) },
	} {
		whole := newPath(t)
		steps := countSteps(t, args(whole)...)
		for how, stop := range map[string]func(*testing.T, int, ...string){"signal": interruptAt, "kill": killAt} {
			t.Run(verb+" "+how, func(t *testing.T) {
				for _, step := range []int{steps / 2, steps * 3 / 4} {
					to := newPath(t)
					stop(t, step, args(to)...)
					use := []string{"check", to}
					if verb == "rebuild" {
						use = []string{"swap", golden.Copy(t, dir), "--from", to}
					}
					status, out, _ := call(t, use...)
					require.Equal(t, cli.StatusTrouble, status, out)
					status, _, errOut := call(t, args(to)...)
					require.Equal(t, cli.StatusFine, status, errOut)
					if verb != "rebuild" || how != "kill" { // this log is too short for a periodic save
						require.Contains(t, errOut, "resumed an interrupted "+args(to)[0])
					}
					requireSameFiles(t, whole, to)
					require.NoDirExists(t, to+".partial")
				}
			})
		}
	}
}

func TestAResumedSnapshotCopiesOnlyWhatChanged(t *testing.T) {
	t.Parallel()
	const first, second = "commitlog/00000000000000000000", "commitlog/00000000000000262144"
	dir, to, whole := idleStore(t), newPath(t), newPath(t)
	args := []string{"snapshot", dir, "--share", "copy", "--to"}
	interruptAt(t, countSteps(t, append(args, newPath(t))...)-1, append(args, to)...)
	kept := newPath(t)
	require.NoError(t, os.Link(filepath.Join(to+".partial", workdir.ResultFolder, first), kept))

	status, _, errOut := call(t, "snapshot", idleStore(t), "--to", to)
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "holds an unfinished snapshot of")
	status, _, errOut = call(t, "check", to+".partial")
	require.Equal(t, cli.StatusTrouble, status)
	require.Contains(t, errOut, "holds an unfinished snapshot of")

	planted.New(t, dir).Xor(second, 500)
	require.NoError(t, os.Chtimes(filepath.Join(dir, second), time.Time{}, time.Unix(1e9+1, 0)))
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue", "GoldenTiny")))
	planted.New(t, filepath.Join(to+".partial", workdir.ResultFolder)).Cut("checkpoint", 1)
	mustWork(t, append(args, to)...)
	mustWork(t, append(args, whole)...)
	requireSameFiles(t, whole, to)
	require.NoDirExists(t, filepath.Join(to, "consumequeue", "GoldenTiny"))
	before, err := os.Stat(kept)
	require.NoError(t, err)
	after, err := os.Stat(filepath.Join(to, first))
	require.NoError(t, err)
	require.True(t, os.SameFile(before, after))
}

func TestAnImportResumesOnlyWithTheSameInput(t *testing.T) {
	t.Parallel()
	dir, to := idleStore(t), newPath(t)
	lines, log := exportedLines(t, dir), "--commitlog="+newPath(t)
	args := func(lines ...string) []string { return append(importArgs(to, tempFile(t, lines...)), log) }
	interruptAt(t, 300, args(lines...)...)
	_, err := rocketstore.Open(to, nil)
	require.ErrorContains(t, err, "run the same import again")
	for refusal, args := range map[string][]string{
		"the input differs":          args(lines[1:]...),
		"were already imported":      args(lines[:5]...),
		"unfinished import is kept":  args("{"),
		"holds an unfinished import": append(args(lines...), "--dialect", "5.3"),
	} {
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusTrouble, status)
		require.Contains(t, errOut, refusal)
	}
	mustWork(t, args(lines...)...)
	require.Len(t, exportedLines(t, to), len(lines)) // the store remembers where its log is
}

func TestAnImportResumesWhileItsFilesMove(t *testing.T) {
	t.Parallel()
	input, to, whole := exportOf(t, idleStore(t)), newPath(t), newPath(t)
	interruptAt(t, 300, importArgs(to, input)...)
	h := planted.New(t, to)
	h.Move(layout.Import+"/"+workdir.ResultFolder+"/commitlog", "commitlog")
	_, _, errOut := call(t, importArgs(to, input)...)
	require.Contains(t, errOut, "the directory is not empty: import creates a new store") // it could be the log of a broker that was started there
	h.Write(layout.Import+"/moving", "")
	mustWork(t, importArgs(to, input)...)
	mustWork(t, importArgs(whole, input)...)
	requireSameFiles(t, whole, to)
}

func TestAWorkDirectoryHasOneUser(t *testing.T) {
	t.Parallel()
	w, err := workdir.Open(newPath(t), "command")
	require.NoError(t, err)
	_, err = workdir.Open(w.Path, "command")
	require.ErrorIs(t, err, rocketstore.ErrLocked)
	require.NoError(t, w.Remove())
	_, err = workdir.Open(idleStore(t), "command")
	require.ErrorContains(t, err, "cannot be resumed")
}

func TestASnapshotOfAMemberIsAnOrdinaryStore(t *testing.T) {
	t.Parallel()
	dir, to := idleStore(t), newPath(t)
	require.NoError(t, os.Mkdir(filepath.Join(dir, "raft"), 0o750))
	require.NotContains(t, mustWork(t, "check", dir, "--all"), "raft")
	mustWork(t, "snapshot", dir, "--to", to)
	require.NoDirExists(t, filepath.Join(to, "raft"))
}
