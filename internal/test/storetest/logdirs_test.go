package storetest

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// logLayouts are the ways to keep the commit log on its own disk. Each creates a store directory and returns the log
// directories. A file system in memory serves as the other disk, if there is one.
var logLayouts = map[string]func(t *testing.T, dir string) (o *rocketstore.Options, logs []string){
	"a symbolic link": func(t *testing.T, dir string) (*rocketstore.Options, []string) {
		log := filepath.Join(golden.TempDir(t), "commitlog")
		require.NoError(t, os.Mkdir(log, 0o750))
		require.NoError(t, os.Mkdir(dir, 0o750))
		ostest.Symlink(t, log, filepath.Join(dir, "commitlog"))
		return small(), []string{log}
	},
	"one directory": func(t *testing.T, _ string) (*rocketstore.Options, []string) {
		o := small()
		o.LogDirs = []string{filepath.Join(golden.TempDir(t), "commitlog")}
		return o, o.LogDirs
	},
	"two directories": func(t *testing.T, dir string) (*rocketstore.Options, []string) {
		o := small()
		o.LogDirs = []string{filepath.Join(dir, "commitlog"), filepath.Join(golden.TempDir(t), "commitlog")}
		return o, o.LogDirs
	},
}

// bodiesOfT returns the bodies of a queue that can be read.
func bodiesOfT(t *testing.T, s *rocketstore.Store) (all []string) {
	for r, err := range s.Messages("T", 0, 0) {
		require.NoError(t, err)
		all = append(all, string(r.Body))
	}
	return all
}

func putMany(t *testing.T, s *rocketstore.Store, n int) (sent []string) {
	for range n {
		body := strings.Repeat(string(rune('a'+len(sent)%26)), 1000)
		_, err := s.Put(t.Context(), msg("T", 0, body, "", "key"))
		require.NoError(t, err)
		sent = append(sent, body)
	}
	return sent
}

func namesOfLog(t *testing.T, dirs ...string) (names []string) {
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, e := range entries {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names
}

func TestLogOnADiskOfItsOwnLivesAsAnyOther(t *testing.T) {
	longtest.Only(t)
	for name, layout := range logLayouts {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(golden.TempDir(t), "store")
			o, logs := layout(t, dir)
			s := open(t, dir, o)
			sent := putMany(t, s, 40)
			require.GreaterOrEqual(t, len(namesOfLog(t, logs...)), 6)
			for _, log := range logs {
				require.NotEmpty(t, namesOfLog(t, log))
			}
			require.NoError(t, s.Abandon())

			s = open(t, dir, nil) // the store knows where its log is
			require.Equal(t, sent, bodiesOfT(t, s))
			sent = append(sent, putMany(t, s, 20)...)
			expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 3 * 8192})
			require.NoError(t, err)
			require.NotEmpty(t, expired.Files)
			for _, f := range expired.Files {
				require.NotContains(t, namesOfLog(t, logs...), path.Base(f.Name))
			}
			left := bodiesOfT(t, s)
			require.Equal(t, sent[len(sent)-len(left):], left)
			require.NoError(t, s.Close(t.Context()))

			for range 2 {
				s = open(t, dir, o)
				require.False(t, s.Report().Unclean)
				require.Equal(t, left, bodiesOfT(t, s))
				require.NoError(t, s.Close(t.Context()))
			}
			entries, err := os.ReadDir(dir)
			require.NoError(t, err)
			for _, e := range entries {
				require.False(t, strings.HasPrefix(e.Name(), "rocketstore.new."), e.Name())
			}
		})
	}
}

func TestLogRollsToNewFilesOnAMount(t *testing.T) {
	o := small()
	o.FS = faultfs.MountLog(memfs.New())
	s := open(t, "", o)
	sent := putMany(t, s, 40)
	require.NoError(t, s.Abandon())
	s = open(t, "", o)
	require.Equal(t, sent, bodiesOfT(t, s))
	require.NoError(t, s.Close(t.Context()))
}

// A store whose log has moved does not start an empty log or leave gaps.
func TestMissingPartOfTheLogIsRefusedByName(t *testing.T) {
	dir, disk := filepath.Join(golden.TempDir(t), "store"), golden.TempDir(t)
	o := small()
	a, b := filepath.Join(disk, "a"), filepath.Join(disk, "b")
	o.LogDirs = []string{a, b}
	s := open(t, dir, o)
	sent := putMany(t, s, 40)
	require.NoError(t, s.Close(t.Context()))
	before := filesOf(t, dir)

	refused := func(class error, o *rocketstore.Options, want ...string) {
		t.Helper()
		_, err := rocketstore.Open(dir, o)
		require.ErrorIs(t, err, class)
		for _, w := range want {
			require.ErrorContains(t, err, w)
		}
		_, _, err = rocketstore.Plan(t.Context(), dir, o)
		require.ErrorIs(t, err, class)
		require.Equal(t, before, filesOf(t, dir))
	}
	require.NoError(t, os.Rename(b, b+"-away")) // a disk that is not mounted
	refused(mappedfile.ErrCorrupt, nil, b, "mount its disk", "LogDirs")
	refused(mappedfile.ErrCorrupt, o, b, "mount its disk")
	require.NoDirExists(t, b)
	require.NoError(t, os.Rename(b+"-away", b))
	refused(rocketstore.ErrOptions, &rocketstore.Options{LogDirs: []string{a}}, b, "LogDirs")
	refused(rocketstore.ErrOptions, &rocketstore.Options{LogDirs: []string{filepath.Join(disk, "new")}}, a, "LogDirs")

	// A copy of the store does not write to the log of RocketMQ.
	other := filepath.Join(golden.TempDir(t), "copy")
	require.NoError(t, os.CopyFS(other, os.DirFS(dir)))
	_, err := rocketstore.Open(other, nil)
	require.ErrorContains(t, err, "moved or copied")

	// The log moved to another directory.
	moved := filepath.Join(disk, "moved")
	require.NoError(t, os.CopyFS(moved, os.DirFS(a)))
	require.NoError(t, os.CopyFS(moved, os.DirFS(b)))
	s = open(t, dir, &rocketstore.Options{LogDirs: []string{moved}})
	require.Equal(t, sent, bodiesOfT(t, s))
	require.NoError(t, s.Close(t.Context()))
}

// An added directory is created at once, before it gets a segment.
func TestLogDirectoryIsAddedToOthers(t *testing.T) {
	dir, added := filepath.Join(golden.TempDir(t), "store"), filepath.Join(golden.TempDir(t), "log")
	s := open(t, dir, small())
	sent := putMany(t, s, 2)
	require.NoError(t, s.Close(t.Context()))
	s = open(t, dir, &rocketstore.Options{LogDirs: []string{filepath.Join(dir, "commitlog"), added}})
	require.NoError(t, s.Close(t.Context()))
	s = open(t, dir, nil)
	sent = append(sent, putMany(t, s, 20)...)
	require.NotEmpty(t, namesOfLog(t, added))
	require.Equal(t, sent, bodiesOfT(t, s))
	require.NoError(t, s.Close(t.Context()))
}

func TestFilesOfAReadOnlyLogDirectoryAreReadAndExpire(t *testing.T) {
	longtest.Only(t)
	dir, disk := filepath.Join(golden.TempDir(t), "store"), golden.TempDir(t)
	old, log := filepath.Join(disk, "old"), filepath.Join(disk, "log")
	o := small()
	o.LogDirs = []string{old}
	s := open(t, dir, o)
	sent := putMany(t, s, 20)
	require.NoError(t, s.Close(t.Context()))
	count := len(namesOfLog(t, old))

	o.LogDirs, o.ReadOnlyLogDirs = []string{log}, []string{old}
	s = open(t, dir, o)
	sent = append(sent, putMany(t, s, 20)...)
	require.Equal(t, sent, bodiesOfT(t, s))
	require.Len(t, namesOfLog(t, old), count)
	require.NotEmpty(t, namesOfLog(t, log))
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 8192})
	require.NoError(t, err)
	require.Empty(t, namesOfLog(t, old))
	require.NoError(t, s.Close(t.Context()))
}

// After a crash, an unmounted disk with the last segment must not pass for a shorter log.
func TestEmptyDirectoryInThePlaceOfADiskIsRefused(t *testing.T) {
	dir, disk := filepath.Join(golden.TempDir(t), "store"), golden.TempDir(t)
	a, b := filepath.Join(disk, "a"), filepath.Join(disk, "b")
	o := small()
	o.LogDirs = []string{a, b}
	s := open(t, dir, o)
	sent := putMany(t, s, 10)
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Abandon())
	if err := os.Remove(filepath.Join(a, "00000000000000016384")); err != nil { // prepared for later, or not yet
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
	require.Len(t, namesOfLog(t, a, b), 2)
	require.NoError(t, os.Rename(b, b+"-away"))
	require.NoError(t, os.Mkdir(b, 0o750))
	_, err := rocketstore.Open(dir, o)
	require.ErrorContains(t, err, b+" is empty: mount its disk")
	require.NoError(t, os.Remove(b))
	require.NoError(t, os.Rename(b+"-away", b))
	s = open(t, dir, o)
	require.Equal(t, sent, bodiesOfT(t, s))
	require.NoError(t, s.Close(t.Context()))
}

// A copied store that names the original's log directories cannot write while the original does.
func TestLogDirectoryHasOneWriter(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("directories are locked on Linux only")
	}
	dir, other := filepath.Join(golden.TempDir(t), "store"), filepath.Join(golden.TempDir(t), "copy")
	o := small()
	o.LogDirs = []string{filepath.Join(golden.TempDir(t), "log")}
	s := open(t, dir, o)
	putMany(t, s, 1)
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.CopyFS(other, os.DirFS(dir)))
	s = open(t, dir, o)
	_, err := rocketstore.Open(other, o)
	require.ErrorIs(t, err, mappedfile.ErrLocked)
	require.ErrorContains(t, err, o.LogDirs[0])
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, open(t, other, o).Close(t.Context()))
}
