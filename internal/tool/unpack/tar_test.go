package unpack_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/tool/unpack"
)

var content = slices.Concat([]byte("head"), make([]byte, 200_000), []byte("middle"), make([]byte, 100_000))

// plainTar returns an archive whose later members are hard links to the first.
func plainTar(tb testing.TB, members ...string) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	require.NoError(tb, w.WriteHeader(&tar.Header{Name: members[0], Size: int64(len(content))}))
	_, err := w.Write(content)
	for _, name := range members[1:] {
		require.NoError(tb, w.WriteHeader(&tar.Header{Typeflag: tar.TypeLink, Name: name, Linkname: members[0]}))
	}
	require.NoError(tb, errors.Join(err, w.Close()))
	return b.Bytes()
}

func compress(plain []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(plain)
	_ = z.Close()
	return b.Bytes()
}

// filesOf returns the files of the store in an archive.
func filesOf(t *testing.T, name string, packed []byte) (map[string][]byte, error) {
	t.Helper()
	files := map[string][]byte{}
	return files, unpack.Open(t.Context(), name, bytes.NewReader(packed), 1<<20, func(fsys fs.FS) error {
		return fs.WalkDir(fsys, ".", func(name string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				files[name], err = fs.ReadFile(fsys, name)
			}
			return err
		})
	})
}

func TestTheStoreIsFoundAmongOtherMembers(t *testing.T) {
	packed := compress(plainTar(t, "README", "/home/mq/store/commitlog/0", "home/mq/store/commitlog/._0", "home/mq/app/config/x", "../commitlog/0"))
	dir := t.TempDir()
	require.NoError(t, unpack.Open(t.Context(), "s.tgz", bytes.NewReader(append(packed, make([]byte, 512)...)), 1<<20, func(fsys fs.FS) error {
		require.ErrorIs(t, unpack.Extract(t.Context(), fsys, dir, 1000), unpack.ErrLimit)
		return unpack.Extract(t.Context(), fsys, dir, 1<<20)
	}))
	files, err := fs.Glob(os.DirFS(dir), "*/*")
	require.NoError(t, err)
	require.Equal(t, []string{"commitlog/0"}, files)
	got, err := os.ReadFile(filepath.Join(dir, files[0]))
	require.NoError(t, err)
	require.Equal(t, content, got)
}

func TestACopyInsideTheStoreIsNoSecondStore(t *testing.T) {
	_, err := filesOf(t, "s.tar.gz", compress(plainTar(t, "s/commitlog/0", "s/lost+found/1/commitlog/0", "s/lost+found/1/config/x")))
	require.NoError(t, err)
}

func TestBadArchivesAreRefused(t *testing.T) {
	plain := plainTar(t, "commitlog/0")
	good, wrongSum := compress(plain), compress(plain)
	wrongSum[len(wrongSum)-6]++
	for want, packed := range map[string][]byte{
		"copy it again":           good[:len(good)/2],
		"not a whole archive":     compress(plain[:600]),
		"last bytes are missing":  good[:len(good)-3],
		"several were joined":     slices.Concat(good, good),
		"invalid checksum":        wrongSum,
		"cannot be read as a tar": compress([]byte("a text")),
		"larger than the limit":   compress(append(plain, make([]byte, 1<<20)...)),
		`"old" and "mq/store"`:    compress(plainTar(t, "old/commitlog/0", "mq/store/commitlog/0", "mq/store/config/x")),
		"several stores":          compress(plainTar(t, "a/commitlog/0", "b/commitlog/0")),
	} {
		_, err := filesOf(t, "s.tar.gz", packed)
		require.ErrorContains(t, err, want)
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(plainTar(f, "s/commitlog/0", "s/abort"))
	f.Add(zipOf(f, zip.FileHeader{Name: "commitlog/0"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = filesOf(t, "s.zip", b) // must not panic
		files, err := filesOf(t, "s.tar", b)
		if err == nil {
			same, err := filesOf(t, "s.tgz", compress(b))
			require.NoError(t, err)
			require.Equal(t, files, same)
		}
	})
}
