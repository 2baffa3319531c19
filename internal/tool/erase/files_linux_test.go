package erase

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestAHardLinkedFileIsReplacedWithItsLike(t *testing.T) {
	top := golden.TempDir(t)
	dir, log := filepath.Join(top, "store"), encode(msg("Orders", "alice", ""))
	name, link, then := filepath.Join(dir, firstSegment), filepath.Join(top, "backup", firstSegment), time.Unix(1.6e9, 0)
	fsys := openDir(t, dir)
	write(t, fsys, firstSegment, 0, log)
	require.NoError(t, errors.Join(os.Truncate(name, 4<<20), os.Chmod(name, 0o606), os.Chtimes(name, then, then),
		os.MkdirAll(filepath.Dir(link), 0o750), os.Link(name, link)))
	_ = os.Chown(name, 1234, 5678) // only root can

	o := selecting(t, "true")
	o.Dir = dir
	require.Contains(t, run(t, fsys, o).Unreachable[0].Why, filepath.Join(top, "backup"))
	require.Equal(t, []string{"backup/" + firstSegment}, grep(t, openDir(t, top), "alice"))
	var old, fresh syscall.Stat_t
	require.NoError(t, errors.Join(syscall.Stat(link, &old), syscall.Stat(name, &fresh)))
	require.Equal(t, []any{old.Uid, old.Gid, old.Mode, old.Mtim, old.Size}, []any{fresh.Uid, fresh.Gid, fresh.Mode, fresh.Mtim, fresh.Size})
	require.Equal(t, old.Blocks*512 < old.Size, fresh.Blocks*512 < fresh.Size)
}

func TestTheReplacedFileLosesTheTextToo(t *testing.T) {
	fsys, log := openDir(t, golden.TempDir(t)), encode(msg("Orders", "alice", ""))
	write(t, fsys, firstSegment, 0, log)
	old, err := fsys.OpenFile(firstSegment, os.O_RDONLY, 0)
	require.NoError(t, err)
	run(t, fsys, selecting(t, "true"))
	_, err = old.ReadAt(log, 0)
	require.NoError(t, errors.Join(err, old.Close()))
	require.NotContains(t, string(log), "alice")
}

func TestAKillBetweenTwoDirectoriesOfTheLog(t *testing.T) {
	const variable = "ERASE_AND_DIE"
	if dir := os.Getenv(variable); dir != "" {
		fsys, err := storedir.Place{Dir: dir}.OpenFS(false)
		require.NoError(t, err)
		o := selecting(t, firstCopy)
		o.Progress = func(_, _ int64) {
			if len(grep(t, fsys, "alice")) == 1 {
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			}
		}
		run(t, fsys, o)
		return
	}
	top := golden.TempDir(t)
	dir := filepath.Join(top, "store")
	fillStore(t, dir, rocketstore.Options{LogDirs: []string{filepath.Join(top, "a"), filepath.Join(top, "b")}})
	fsys, err := storedir.Place{Dir: dir}.OpenFS(false)
	require.NoError(t, err)
	before := logOf(t, filesOf(t, fsys))
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+dir)
	require.ErrorContains(t, child.Run(), "killed")
	require.Len(t, run(t, fsys, selecting(t, firstCopy)).Records, 1)
	requireErased(t, fsys, before)
}

// successors calls after for each step in which erase replaces a file.
type successors struct {
	mappedfile.FS
	after func()
}

func (s successors) CreateSuccessor(name string) (mappedfile.File, error) {
	defer s.after()
	return s.FS.(interface {
		CreateSuccessor(name string) (mappedfile.File, error)
	}).CreateSuccessor(name)
}

func (s successors) Rename(from, to string) error {
	s.after()
	defer s.after()
	return s.FS.Rename(from, to)
}

// RocketMQ 5 does not start if a directory of the log has another file.
func TestNoStepPutsAFileAmongTheSegments(t *testing.T) {
	top := golden.TempDir(t)
	dir, log := filepath.Join(top, "store"), filepath.Join(top, "log")
	fillStore(t, dir, rocketstore.Options{LogDirs: []string{log}})
	fsys, err := storedir.Place{Dir: dir}.OpenFS(false)
	require.NoError(t, err)
	others := func() (folders int) {
		entries, err := os.ReadDir(log)
		require.NoError(t, err)
		for _, e := range entries {
			if _, segment := mappedfile.ParseSegmentName(e.Name()); !segment {
				require.True(t, e.IsDir(), e.Name())
				folders++
			}
		}
		return folders
	}
	before, seen := logOf(t, filesOf(t, fsys)), 0
	run(t, successors{fsys, func() { seen += others() }}, selecting(t, firstCopy))
	require.Positive(t, seen)
	require.Zero(t, others())
	requireErased(t, fsys, before)

	left, err := successors{fsys, func() {}}.CreateSuccessor("commitlog/" + mappedfile.SegmentName(0))
	require.NoError(t, err)
	require.NoError(t, left.Close())
	require.Equal(t, 1, others())
	require.NoError(t, mappedfile.RemoveAside(fsys))
	require.Zero(t, others())
}
