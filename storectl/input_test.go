package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// printed returns both streams of a command that must end with a status.
func printed(t *testing.T, status int, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	require.Equal(t, status, run(t.Context(), args, &out, &out), out.String())
	return out.String()
}

func TestTheFolderAboveAStoreIsNoEmptyStore(t *testing.T) {
	t.Parallel()
	unpacked := golden.Unpack(t, "rocketmq-4.9.7/clean")
	volume := filepath.Dir(unpacked)
	store := filepath.Join(volume, "data")
	require.NoError(t, os.Rename(unpacked, store))
	require.NoError(t, os.CopyFS(filepath.Join(volume, "config"), os.DirFS(filepath.Join(store, "config"))))
	for _, verb := range []string{"check", "cat", "stat", "pending", "export", "recover", "expire"} {
		require.Contains(t, printed(t, cli.StatusTrouble, verb, volume), "give the folder that holds commitlog: "+store, verb)
	}
}

func TestALooseSegmentIsNamedAsSuch(t *testing.T) {
	t.Parallel()
	segment, err := os.ReadFile(filepath.Join(golden.Unpack(t, "rocketmq-4.9.7/clean"), "commitlog", "00000000000000262144"))
	require.NoError(t, err)
	loose := filepath.Join(t.TempDir(), "segment")
	require.NoError(t, os.WriteFile(loose, segment, 0o600))
	for _, verb := range []string{"check", "cat", "identify"} {
		require.Regexp(t, "is one file of a commit log.*storectl carve .*segment", printed(t, cli.StatusTrouble, verb, loose), verb)
	}
}

func TestArchivesOfOtherToolsAreRead(t *testing.T) {
	t.Parallel()
	store := os.DirFS(golden.Unpack(t, "rocketmq-4.9.7/clean"))
	var zipped, packed bytes.Buffer
	z := zip.NewWriter(&zipped)
	require.NoError(t, fs.WalkDir(store, ".", func(name string, e fs.DirEntry, err error) error {
		require.NoError(t, err)
		var content []byte
		if e.IsDir() {
			name += "/"
		} else if content, err = fs.ReadFile(store, name); err != nil {
			return err
		}
		w, err := z.Create(strings.ReplaceAll("store/"+name, "/", `\`))
		require.NoError(t, err)
		_, err = w.Write(content)
		return err
	}))
	require.NoError(t, z.Close())
	compressor, err := zstd.NewWriter(&packed)
	require.NoError(t, err)
	tarred := tar.NewWriter(compressor)
	require.NoError(t, tarred.AddFS(store))
	require.NoError(t, tarred.Close())
	require.NoError(t, compressor.Close())
	for name, archive := range map[string][]byte{"s.zip": zipped.Bytes(), "s.tar.zst": packed.Bytes()} {
		name := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(name, archive, 0o600))
		require.Equal(t, "377\n", printed(t, cli.StatusFine, "cat", name, "--count"))
	}
}

func TestAChangeSaysWhichTimeItHasUnderstood(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	require.Equal(t, "377\n", printed(t, cli.StatusFine, "cat", dir, "--count", "--until", "20261329203500"))
	reset := []string{"group", "reset", dir, "-g", "GoldenNormalGroup", "-t", "GoldenNormal", "--to"}
	require.Contains(t, printed(t, cli.StatusFine, append(reset, "20261101203500")...), "--to is 2026-11-01T20:35:00.000")
	require.Contains(t, printed(t, cli.StatusFine, append(reset, "2026-11-01T20:35+08:00")...), "--to is 2026-11-01T20:35:00.000+08:00 (2026-11-01T12:35:00.000Z)")
	for _, args := range [][]string{reset, {"erase", dir, "--yes", "--until"}, {"expire", dir, "--older-than"}} {
		require.Contains(t, printed(t, cli.StatusTrouble, append(args, "20261329203500")...), "more than a year ahead")
	}
}

func TestTheKeysThatMatchNothingAreNamed(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for _, verb := range []string{"cat", "export", "pending", "erase"} {
		status := cli.StatusFine
		if verb == "erase" { // other bodies have these words
			status = cli.StatusFindings
		}
		require.Contains(t, printed(t, status, verb, dir, "--key=retry2", "--key=typo"), `1 of the 2 keys match no chosen message: ["typo"]`, verb)
		require.NotContains(t, printed(t, status, verb, dir, "--key=retry2", "--key=retry3"), "match no", verb)
	}
	require.NotContains(t, printed(t, cli.StatusFine, "cat", dir, "--key=retry2", "--key=retry3", "--limit=1"), "match no")
}

func TestTheCharsetAppliesToABodyThatPassesAsUTF8(t *testing.T) {
	t.Parallel()
	s := openTiny(t)
	s.stop()
	printed(t, cli.StatusFine, "put", s.dir, "-t", "T", "--body", "{\"name\":\"\xd6\xa3\xce\xb0\"}")
	require.Equal(t, "1\n", printed(t, cli.StatusFine, "cat", s.dir, "--charset=gbk", "--count", "--text=郑伟"))
}

func TestFlagsComplete(t *testing.T) {
	t.Parallel()
	require.Contains(t, printed(t, cli.StatusFine, "__complete", "cat", "store", "--json", "--top"), "--topic\t")
	require.Equal(t, printed(t, cli.StatusFine, "--version"), printed(t, cli.StatusFine, "version"))
}

func TestEachTopicFlagHasItsLetter(t *testing.T) {
	t.Parallel()
	var check func(verbs []*cobra.Command)
	check = func(verbs []*cobra.Command) {
		for _, verb := range verbs {
			if f := verb.Flags().Lookup("topic"); f != nil {
				require.Equal(t, "t", f.Shorthand, verb.Name())
			}
			check(verb.Commands())
		}
	}
	for _, s := range sections(cli.New(nil, nil)) {
		check(s.verbs)
	}
}

func TestACopyThatLacksItsLastSegmentAndItsQueuesIsCalledIncomplete(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for _, name := range []string{"commitlog/00000000000000524288", "config", "consumequeue", "index"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
	for _, verb := range []string{"cat", "export", "pending"} {
		require.Contains(t, printed(t, cli.StatusFindings, verb, dir), "copy the log files again", verb)
	}
	text := printed(t, cli.StatusFindings, "check", dir)
	require.Contains(t, text, "if the log was copied incompletely, copy it again")
	require.NotContains(t, text, "storectl rebuild")
}

func TestAQueueThatNoReplayBringsBackIsNotHealthyAfterAKill(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/abort")
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "consumequeue", "GoldenNormal")))
	require.Regexp(t, "(?s)not healthy.*storectl repair.*queue without files", printed(t, cli.StatusFindings, "check", dir))
}
