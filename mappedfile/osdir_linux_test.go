package mappedfile

import (
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// tempRoot opens a new directory that holds the file f of one page.
func tempRoot(t *testing.T) (osFS, string) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "f"), make([]byte, PageSize), 0o600))
	fsys, err := OpenDir(dir, nil)
	require.NoError(t, err)
	d := fsys.(osFS)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d, dir
}

// A child process has copies of all descriptors until its exec.
func TestALockEndsThoughCopiesOfItsDescriptorsAreOpen(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	log := filepath.Join(dir, "elsewhere")
	require.NoError(t, os.Mkdir(log, 0o750))
	fsys, err := OpenDir(filepath.Join(dir, "store"), &DirOptions{Elsewhere: &Folder{Name: "log", Dirs: []string{log}}})
	require.NoError(t, err)
	defer fsys.(io.Closer).Close()
	lock, err := fsys.Lock("lock")
	require.NoError(t, err)
	open, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(t, err)
	for _, link := range open {
		if name, _ := os.Readlink(link); strings.HasPrefix(name, dir+"/") {
			fd, err := strconv.Atoi(filepath.Base(link))
			require.NoError(t, err)
			copied, err := unix.Dup(fd)
			require.NoError(t, err)
			defer func() { require.NoError(t, unix.Close(copied)) }()
		}
	}
	require.NoError(t, lock.Close())
	lock, err = fsys.Lock("lock")
	require.NoError(t, err)
	require.NoError(t, lock.Close())
}

type withoutSyncfs struct{ osFS }

func (withoutSyncfs) SyncAll() error { return osfs.ErrNoSyncAll }

func TestSyncAllGoesFileByFileWhereSyncfsIsNotReliable(t *testing.T) {
	d, dir := tempRoot(t)
	require.NoError(t, os.Link(filepath.Join(dir, "f"), filepath.Join(t.TempDir(), "backup")))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0)) // as at the root of a volume
	require.NoError(t, SyncAll(withoutSyncfs{d}))
	require.True(t, d.Linked("f"), "a sync copies nothing")
}

func TestAFileKnowsHowFullItsDiskIs(t *testing.T) {
	d, _ := tempRoot(t)
	f, err := d.OpenFile("f", os.O_RDONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	q := &Queue{fsys: d}
	for _, f := range []File{f, &detachedFile{seg: &segment{q: q, name: "f"}, dir: d.Holder("f")}} {
		u, err := f.(measurer).Usage()
		require.NoError(t, err)
		require.Positive(t, u.Total)
	}
}
