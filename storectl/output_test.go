package main

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/records"
)

// fullDisk is a writer that fails after a number of bytes.
type fullDisk struct{ left int }

var errFull = errors.New("no space left on device")

func (f *fullDisk) Write(b []byte) (int, error) {
	f.left -= len(b)
	if f.left < 0 {
		return 0, errFull
	}
	return len(b), nil
}

func TestOutputThatCannotBeWrittenIsTrouble(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for _, args := range [][]string{{"cat", dir}, {"cat", "--json", dir}, {"queues", dir}, {"index", dir}, {"index", "--json", dir}, {"identify", dir}} {
		for _, left := range []int{0, 4096} {
			if args[0] == "identify" && left > 0 {
				continue // all of it fits
			}
			var stderr strings.Builder
			require.Equal(t, cli.StatusTrouble, run(t.Context(), args, &fullDisk{left}, &stderr), args)
			require.Contains(t, stderr.String(), errFull.Error())
		}
	}
}

func TestAZipArchiveOfAStoreIsRead(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-5.3.3/lmq")
	want, _, status := rows[records.Row](t, "cat", dir)
	require.Equal(t, cli.StatusFine, status)
	for name, root := range map[string]string{"with the folder": filepath.Dir(dir), "without": dir} {
		archive := filepath.Join(golden.TempDir(t), "store.zip")
		f, err := os.Create(archive)
		require.NoError(t, err)
		w := zip.NewWriter(f)
		require.NoError(t, w.AddFS(os.DirFS(root)))
		require.NoError(t, errors.Join(w.Close(), f.Close()))
		got, _, status := rows[records.Row](t, "cat", archive)
		require.Equal(t, cli.StatusFine, status, name)
		require.Equal(t, want, got, name)
	}
	var stderr strings.Builder
	require.Equal(t, cli.StatusTrouble, run(t.Context(), []string{"cat", filepath.Join(dir, "checkpoint")}, io.Discard, &stderr))
	require.Contains(t, stderr.String(), "give the folder that holds commitlog")
	require.Contains(t, printed(t, cli.StatusTrouble, "cat", tempFile(t, "some text")), "its name does not end in .zip")
}

func TestALogThatCannotBeReadIsTroubleToIdentify(t *testing.T) {
	t.Parallel()
	archive := filepath.Join(golden.TempDir(t), "store.zip")
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	require.NoError(t, w.AddFS(os.DirFS(golden.Unpack(t, "rocketmq-4.9.7/clean"))))
	require.NoError(t, w.Close())
	harmed := b.Bytes()
	at := bytes.Index(harmed, []byte("commitlog/00000000000000262144")) + 200
	copy(harmed[at:], bytes.Repeat([]byte{0xFF}, 4096))
	require.NoError(t, os.WriteFile(archive, harmed, 0o600))
	for _, flag := range []string{"--json=false", "--json"} {
		var stderr strings.Builder
		require.Equal(t, cli.StatusTrouble, run(t.Context(), []string{"identify", archive, flag}, io.Discard, &stderr), stderr.String())
	}
}
