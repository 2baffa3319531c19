package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestReadingVerbsTakeATarGzAndLeaveNothingBehind(t *testing.T) {
	archive, dir, work, temp := golden.ModeBundle("pop-5.3.3"), golden.UnpackMode(t, "pop-5.3.3"), golden.TempDir(t), golden.TempDir(t)
	t.Setenv("TMPDIR", temp)
	t.Setenv("TMP", temp)
	for _, verb := range []string{"cat", "export", "pending", "queues", "group list", "expire --dry-run"} {
		require.Equal(t, succeed(t, append(strings.Fields(verb), dir)...), succeed(t, append(strings.Fields(verb), archive)...), verb)
	}
	succeed(t, "snapshot", archive, "--to", filepath.Join(work, "copy"))
	for _, verb := range []string{"check", "plan"} {
		succeed(t, verb, archive)
		status, _, errOut := call(t, verb, archive, "--max-unpacked", "10000")
		require.Equal(t, cli.StatusTrouble, status)
		require.Contains(t, errOut, "raise --max-unpacked")
	}
	left, err := os.ReadDir(temp)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestWritingVerbsRefuseAnArchiveByName(t *testing.T) {
	t.Parallel()
	archive := filepath.Join(golden.TempDir(t), "store.tgz")
	require.NoError(t, os.WriteFile(archive, []byte("\x1f\x8b"), 0o600))
	for _, command := range []string{
		"put --topic T --body b", "import", "recover", "repair --list", "swap --from new", "expire", "erase --where true", "resend --in-place --key k",
		"group pause --group G", "group delete --group G", "members recover --plain", "bench",
	} {
		words := strings.Fields(command)
		status, _, errOut := call(t, append(words, archive)...)
		require.Equal(t, cli.StatusTrouble, status, command)
		require.Contains(t, errOut, "is an archive, and "+words[0])
	}
}

func TestImportDecompressesAFileByItsName(t *testing.T) {
	t.Parallel()
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, err := io.WriteString(z, succeed(t, "export", storeWithText(t, "k")))
	require.NoError(t, errors.Join(err, z.Close()))
	importAs := func(status int, name string, content []byte) string {
		work := golden.TempDir(t)
		require.NoError(t, os.WriteFile(filepath.Join(work, name), content, 0o600))
		return printed(t, status, "import", filepath.Join(work, "new"), filepath.Join(work, name), "--segment-size=1048576", "--index-slots=10", "--index-entries=40")
	}
	require.Regexp(t, `END\n +1 `, importAs(cli.StatusFine, "a.jsonl.gz", packed.Bytes()))
	require.Contains(t, importAs(cli.StatusTrouble, "a.jsonl.gz", packed.Bytes()[:packed.Len()-3]), "ends in the middle")
	for _, name := range []string{"a.jsonl", "a.xz", "a.zip", "a.zst"} {
		require.Contains(t, importAs(cli.StatusTrouble, name, packed.Bytes()), "unpack", name)
	}
}

func TestAnArchiveOfAnotherFormatIsRefusedUnread(t *testing.T) {
	t.Parallel()
	for name, magic := range map[string]string{"s.tar.xz": "\xfd7zXZ\x00", "s.txz": "\xfd7zXZ\x00", "s.tar.lz4": "\x04\x22\x4d\x18", "s.rar": "Rar!", "s": "\x1f\x8b"} {
		archive := filepath.Join(golden.TempDir(t), name)
		require.NoError(t, os.WriteFile(archive, []byte(magic), 0o600))
		for _, verb := range []string{"cat", "plan", "recover"} {
			text := printed(t, cli.StatusTrouble, verb, archive)
			require.Contains(t, text, ".tar.zst: unpack it")
			require.NotRegexp(t, "damage|copy it again", text)
		}
	}
}
