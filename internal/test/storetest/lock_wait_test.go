package storetest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

func waitingFor(fsys mappedfile.FS, wait time.Duration) *rocketstore.Options {
	o := small()
	o.FS, o.LockWait = fsys, wait
	return o
}

// putAndClose stores one message in queue 0 of T, and closes the store.
func putAndClose(t *testing.T, s *rocketstore.Store) {
	t.Helper()
	_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "k"))
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
}

func requireEndOfT(t *testing.T, s *rocketstore.Store, want int64) {
	t.Helper()
	info, _ := s.Queue("T", 0)
	require.Equal(t, want, info.Max)
}

func TestOpenWaitsForTheOtherWriterToClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, began := memfs.New(), time.Now()
		old := open(t, "", waitingFor(disk, 0))
		time.AfterFunc(3*time.Second, func() {
			old.SetConsumerOffset("T", "g", 0, 1)
			putAndClose(t, old)
		})
		s := open(t, "", waitingFor(disk, time.Minute))
		require.WithinDuration(t, began.Add(3*time.Second), time.Now(), 100*time.Millisecond)
		require.False(t, s.Report().Unclean)
		requireEndOfT(t, s, 1)
		require.EqualValues(t, 1, s.Cursor("T", "g", 0).Offset())
	})
}

func TestAWaitForTheLockEnds(t *testing.T) {
	for _, c := range []struct {
		name           string
		wait, deadline time.Duration
		takes          time.Duration
		want           string
	}{
		{"by default", 0, time.Hour, 0, "set LockWait"},
		{"after LockWait", 1234 * time.Millisecond, time.Hour, 1234 * time.Millisecond, "after waiting 1.234s (LockWait)"},
		{"with its context", rocketstore.NoTimeout, 1010 * time.Millisecond, 1010 * time.Millisecond, "after 1.01s: context deadline exceeded"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, began := memfs.New(), time.Now()
				open(t, "", waitingFor(disk, 0))
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				_, err := rocketstore.OpenContext(ctx, "", waitingFor(disk, c.wait))
				require.ErrorIs(t, err, rocketstore.ErrLocked)
				require.ErrorContains(t, err, c.want)
				require.Equal(t, c.takes, time.Since(began))
				if ctx.Err() != nil {
					require.ErrorIs(t, err, ctx.Err())
				}
			})
		})
	}
}

func TestReadersDoNotWaitForTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, began := memfs.New(), time.Now()
		open(t, "", waitingFor(disk, 0))
		o := waitingFor(disk, time.Minute)
		_, _, err := rocketstore.Plan(t.Context(), "", o)
		require.NoError(t, err)
		o.ReadOnly = true
		open(t, "", o)
		require.Zero(t, time.Since(began))
	})
}

func TestARefusalDoesNotCountWhileAnotherWriterHasTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New()
		require.NoError(t, disk.MkdirAll(filepath.Dir(layout.MemberIdentity), 0o750))
		member, err := disk.OpenFile(layout.MemberIdentity, os.O_CREATE|os.O_RDWR, 0o640)
		require.NoError(t, err)
		require.NoError(t, member.Close())
		_, err = rocketstore.Open("", waitingFor(disk, time.Minute))
		require.ErrorIs(t, err, rocketstore.ErrMember)

		lock, err := disk.Lock(recovery.LockFile)
		require.NoError(t, err)
		time.AfterFunc(time.Second, func() {
			require.NoError(t, disk.Remove(layout.MemberIdentity))
			require.NoError(t, lock.Close())
		})
		open(t, "", waitingFor(disk, time.Minute))
	})
}

// Here the other writer comes and goes between the first look at a new directory and the lock.
func TestWhatWasReadBeforeTheLockIsReadAgain(t *testing.T) {
	for _, named := range []bool{true, false} {
		t.Run(fmt.Sprint("LogDirs=", named), func(t *testing.T) {
			top, o := golden.TempDir(t), small()
			o.LogDirs = []string{filepath.Join(top, "log")}
			w := storedir.Waiter{Dir: filepath.Join(top, "store")}
			if named {
				w.LogDirs = o.LogDirs
			}
			checks := 0
			d, err := w.Lock(t.Context(), func(mappedfile.FS) error {
				checks++
				if checks == 1 {
					putAndClose(t, open(t, w.Dir, o))
				}
				return nil
			})
			require.NoError(t, err)
			segments, err := d.FS.ReadDir(derive.CommitLogDir)
			require.NoError(t, err)
			require.NotEmpty(t, segments)
			require.NoError(t, d.Close())
		})
	}
}

func TestADirectoryIsCheckedAgainUnderTheLock(t *testing.T) {
	disk, refusal := memfs.New(), []error{nil, rocketstore.ErrMember}
	_, err := storedir.Waiter{FS: disk}.Lock(t.Context(), func(mappedfile.FS) (err error) {
		err, refusal = refusal[0], refusal[1:]
		return err
	})
	require.ErrorIs(t, err, rocketstore.ErrMember)
	open(t, "", waitingFor(disk, 0))
}

// lockCounter counts how often the writer's lock is taken.
type lockCounter struct {
	mappedfile.FS
	locks int
}

func (c *lockCounter) Lock(name string) (io.Closer, error) {
	c.locks++
	return c.FS.Lock(name)
}

func TestOpenKeepsTheLockBetweenItsAttempts(t *testing.T) {
	var once sync.Once
	failed := false
	disk := &lockCounter{FS: faultfs.On(memfs.New(), faultfs.SyncDir, func(c faultfs.Call) error {
		err := c.Do()
		once.Do(func() { err, failed = syscall.ENOSPC, true })
		return err
	})}
	open(t, "", waitingFor(disk, 0))
	require.True(t, failed)
	require.Equal(t, 1, disk.locks)
}

func TestWritersThatBeginOnANewDirectoryTakeTurns(t *testing.T) {
	top, o := golden.TempDir(t), waitingFor(nil, time.Minute)
	o.LogDirs = []string{filepath.Join(top, "log")}
	dir := filepath.Join(top, "new", "store")
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			s, err := rocketstore.Open(dir, o)
			require.NoError(t, err)
			putAndClose(t, s)
		})
	}
	writers.Wait()
	requireEndOfT(t, open(t, dir, nil), 4)
}

// holdVariable names the store that TestOpenWaitsForAnotherProcess holds when it runs as the other process.
const holdVariable = "ROCKETSTORE_TEST_HOLD"

// onWrite calls a function for each line of a log.
type onWrite func()

func (f onWrite) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

func TestOpenWaitsForAnotherProcess(t *testing.T) {
	if dir := os.Getenv(holdVariable); dir != "" {
		s := open(t, dir, small())
		fmt.Println("open")
		_, _ = io.Copy(io.Discard, os.Stdin) // until the test closes it
		putAndClose(t, s)
		return
	}
	for _, killed := range []bool{false, true} {
		t.Run(fmt.Sprint("killed=", killed), func(t *testing.T) {
			dir := golden.TempDir(t)
			self, err := exec.LookPath(os.Args[0]) // under an emulator, that names its starter
			require.NoError(t, err)
			other := exec.CommandContext(t.Context(), self, "-test.run=^TestOpenWaitsForAnotherProcess$")
			other.Env = append(os.Environ(), holdVariable+"="+dir)
			in, err := other.StdinPipe()
			require.NoError(t, err)
			out, err := other.StdoutPipe()
			require.NoError(t, err)
			require.NoError(t, other.Start())
			line, err := bufio.NewReader(out).ReadString('\n')
			require.NoError(t, err)
			require.Equal(t, "open\n", line)
			_, err = rocketstore.Open(dir, waitingFor(nil, time.Millisecond))
			require.ErrorIs(t, err, rocketstore.ErrLocked)

			stop, messages := in.Close, int64(1)
			if killed {
				stop, messages = other.Process.Kill, 0
			}
			o := waitingFor(nil, time.Minute) // its first log line says that it waits
			o.Logger = slog.New(slog.NewTextHandler(onWrite(sync.OnceFunc(func() { require.NoError(t, stop()) })), nil))
			s := open(t, dir, o)
			require.Equal(t, killed, other.Wait() != nil)
			require.Equal(t, killed, s.Report().Unclean)
			requireEndOfT(t, s, messages)
		})
	}
}
