package mappedfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/internal/owner"
)

// tempRoot opens a new directory that holds the file f of one page.
func tempRoot(t *testing.T) (*osFS, string) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "f"), make([]byte, PageSize), 0o600))
	d, err := openRoot(dir, "", owner.Account{}, &DirOptions{})
	require.NoError(t, err)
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

func TestSyncAllGoesFileByFileWhereSyncfsIsNotReliable(t *testing.T) {
	d, dir := tempRoot(t)
	require.NoError(t, os.Link(filepath.Join(dir, "f"), filepath.Join(t.TempDir(), "backup")))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0)) // as at the root of a volume
	d.anchor.syncs = false
	require.ErrorIs(t, d.SyncAll(), errNoSyncAll)
	require.NoError(t, SyncAll(d))
	require.True(t, d.Linked("f"), "a sync copies nothing")
}

// On macOS only the sync of the file empties the drive's cache.
func TestAMappingCanSyncItsFileToo(t *testing.T) {
	d, _ := tempRoot(t)
	f, err := d.OpenFile("f", os.O_RDWR, 0)
	require.NoError(t, err)
	m, err := f.Map(PageSize, ReadWrite)
	require.NoError(t, err)
	defer func() { require.NoError(t, m.Unmap()) }()
	m.(*osMapping).file = f.(*osFile)
	require.NoError(t, m.SyncRange(0, 1))
	require.NoError(t, f.Close())
	require.NoError(t, m.SyncRange(0, 1), "a closed file is opened again")
	require.NoError(t, d.Remove("f"))
	require.ErrorIs(t, m.SyncRange(0, 1), fs.ErrNotExist)
}

func TestAFileKnowsHowFullItsDiskIs(t *testing.T) {
	d, _ := tempRoot(t)
	f, err := d.OpenFile("f", os.O_RDONLY, 0)
	require.NoError(t, err)
	defer f.Close()
	q := &Queue{fsys: d}
	for _, f := range []File{f, &detachedFile{seg: &segment{q: q, name: "f"}, dir: d}} {
		u, err := f.(measurer).Usage()
		require.NoError(t, err)
		require.Positive(t, u.Total)
	}
}
