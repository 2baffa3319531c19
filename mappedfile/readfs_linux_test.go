package mappedfile_test

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestTheFilesOfQueuesLookAsThroughPackageOS(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, "consumequeue/T", name) }
	for _, name := range []string{"empty", "long", "odd/folder"} {
		require.NoError(t, os.MkdirAll(at(name), 0o750))
	}
	for i := range int64(100) { // more names than one system call returns
		name := mappedfile.SegmentName(i * 20)
		require.NoError(t, os.WriteFile(at("long/"+name), []byte(name)[i%21:], 0o640))
	}
	require.NoError(t, os.Symlink("../long/"+mappedfile.SegmentName(0), at("odd/link")))
	require.NoError(t, os.Symlink("long", at("linked")))
	require.NoError(t, os.WriteFile(at("file"), nil, 0o600))

	describe := func(fsys fs.FS, folder string) (lines []string, err error) {
		entries, err := fs.ReadDir(fsys, folder)
		for _, e := range entries {
			info, err := e.Info()
			require.NoError(t, err)
			content, err := fs.ReadFile(struct{ fs.FS }{fsys}, folder+"/"+e.Name())
			require.Equal(t, e.IsDir(), err != nil)
			lines = append(lines, fs.FormatDirEntry(e), fs.FormatFileInfo(info), string(content))
		}
		return lines, err
	}
	for _, name := range []string{"empty", "long", "odd", "linked", "file", "missing", ".."} {
		want, wantErr := describe(os.DirFS(dir), "consumequeue/T/"+name)
		got, err := describe(mappedfile.ReadFS(dir, "consumequeue"), "consumequeue/T/"+name)
		require.Equal(t, wantErr, err, name)
		require.Equal(t, want, got, name)
	}

	name := mappedfile.SegmentName(0)
	f, err := mappedfile.ReadFS(dir, "consumequeue").Open("consumequeue/T/long/" + name)
	require.NoError(t, err)
	require.NoError(t, iotest.TestReader(f, []byte(name)))
	_, err = f.(io.Seeker).Seek(20, unix.SEEK_DATA)
	require.ErrorIs(t, err, unix.ENXIO)
	require.NoError(t, f.Close())
	require.ErrorContains(t, f.Close(), name)
}
