//go:build unix

package main

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

const firstLogFile = "commitlog/00000000000000000000"

// smallStore opens a store with three segments.
func smallStore(t *testing.T) (*rocketstore.Store, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "store")
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		SegmentSize: 4096, QueueSegmentSize: 2000, IndexSlots: 16, IndexEntries: 64, MaxMessageSize: 2048, Sync: rocketstore.SyncInterval,
	})
	require.NoError(t, err)
	for range 20 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: bytes.Repeat([]byte("text "), 80)})
		require.NoError(t, err)
	}
	return s, dir
}

func modeOf(t *testing.T, path ...string) fs.FileMode {
	t.Helper()
	info, err := os.Stat(filepath.Join(path...))
	require.NoError(t, err)
	return info.Mode().Perm()
}

// requirePrivate requires that only the owner can read the files that hold a text, and returns their number.
func requirePrivate(t *testing.T, dir, text string) (files int) {
	t.Helper()
	for name, content := range contents(t, dir) {
		if bytes.Contains([]byte(content), []byte(text)) {
			require.Zero(t, modeOf(t, dir, name)&0o077, "%s in %s", name, dir)
			files++
		}
	}
	return files
}

func TestAWriteIntoTheStoreDoesNotReachItsSnapshots(t *testing.T) {
	t.Parallel()
	s, dir := smallStore(t)
	require.NoError(t, s.Snapshot(t.Context(), dir+".library"))
	require.NoError(t, s.Close(t.Context()))
	succeed(t, "snapshot", dir, "--to", dir+".verb")
	succeed(t, "snapshot", dir, "--to", dir+".linked", "--share", "link")
	before := contents(t, dir)[firstLogFile]
	require.NoError(t, os.WriteFile(filepath.Join(dir, firstLogFile), []byte("changed"), 0))
	require.Equal(t, before, contents(t, dir+".library")[firstLogFile])
	require.Equal(t, before, contents(t, dir+".verb")[firstLogFile])
	require.Equal(t, "changed", contents(t, dir+".linked")[firstLogFile])
}

func TestNoCopyMakesASecretMoreReadable(t *testing.T) {
	t.Parallel()
	s, dir := smallStore(t)
	rules := []byte("accounts:\n  - {accessKey: operator, secretKey: top-secret, admin: true}\n")
	for _, name := range []string{layout.AccessRules, layout.AccessRules + ".bak", "config/plain_acl.yml"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), rules, 0o600))
	}
	require.NoError(t, os.Mkdir(dir+".secrets", 0o700))
	require.NoError(t, os.WriteFile(dir+".secrets/rules", rules, 0o644))
	require.NoError(t, os.Chmod(filepath.Join(dir, "consumequeue"), 0o700))
	require.NoError(t, s.Snapshot(t.Context(), dir+".library"))
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.Symlink(dir+".secrets/rules", filepath.Join(dir, "config/linked.yml")))
	succeed(t, "snapshot", dir, "--to", dir+".verb")
	for _, to := range []string{dir + ".library", dir + ".verb"} {
		require.GreaterOrEqual(t, requirePrivate(t, to, "top-secret"), 3)
		for _, name := range []string{".", "consumequeue", firstLogFile} {
			require.Equal(t, modeOf(t, dir, name), modeOf(t, to, name), name)
		}
	}

	call(t, "convert", dir, "--to", dir+".converted") // it counts the unknown files as lost
	call(t, "backup", dir, "file://"+dir+".backup")
	succeed(t, "restore", "file://"+dir+".backup", dir+".restored")
	for _, to := range []string{dir + ".converted", dir + ".restored"} {
		require.Positive(t, requirePrivate(t, to, "top-secret"))
		require.EqualValues(t, 0o700, modeOf(t, to))
	}
	require.Positive(t, requirePrivate(t, dir+".backup", ""))
	succeed(t, "rebuild", dir, "--to", dir+".rebuilt")
	require.Zero(t, requirePrivate(t, dir+".rebuilt", "top-secret"))
	require.NotContains(t, output(t, cli.StatusFindings, "export", dir, "--state"), "top-secret")
}

func TestKeptBytesAreAsPrivateAsTheirSegment(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"recover", "--on-damage", "cut-and-keep"}, {"repair", "skip"}} {
		s, dir := smallStore(t)
		require.NoError(t, s.Close(t.Context()))
		segments, err := filepath.Glob(filepath.Join(dir, "commitlog", "*"))
		require.NoError(t, err)
		for _, name := range segments {
			b, err := os.ReadFile(name)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(name, bytes.Replace(b, []byte("text"), []byte("TEXT"), 1), 0))
			require.NoError(t, os.Chmod(name, 0o600))
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, layout.Abort), nil, 0o600))
		_, out, errOut := call(t, slices.Insert(args, 1, dir)...)
		require.DirExists(t, filepath.Join(dir, layout.LostAndFound), out+errOut)
		require.Positive(t, requirePrivate(t, filepath.Join(dir, layout.LostAndFound), "text text"), args)
	}
}
