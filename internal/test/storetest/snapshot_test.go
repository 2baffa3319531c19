package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// journal writes numbered batches. Each has a message, a value of its own and a consumer offset.
type journal struct {
	*rocketstore.Store
	n atomic.Int64
}

func (j *journal) write(ctx context.Context, batches int) error {
	for range batches {
		n, b := j.n.Load(), j.NewBatch()
		b.Put(msg("T", 0, fmt.Sprintf("%300d", n), "tag", fmt.Sprint("key", n)))
		b.SetValue(strconv.FormatInt(n, 10), nil)
		b.SetOffset("T", fmt.Sprint("G", n/20), 0, n)
		if _, err := b.Commit(ctx); err != nil {
			return err
		}
		j.n.Add(1)
	}
	return nil
}

// checkJournal requires that a backup holds the state after some batch, and at least so many batches.
func checkJournal(t *testing.T, dir string, least int64) {
	t.Helper()
	ctx, s := t.Context(), open(t, dir, nil)
	q, _ := s.Queue("T", 0)
	require.GreaterOrEqual(t, q.Max, least)
	values, err := s.Values(ctx, "")
	require.NoError(t, err)
	require.Len(t, values, int(q.Max))
	for n := int64(0); n < q.Max; n += 20 {
		offset, _ := s.ConsumerOffset("T", fmt.Sprint("G", n/20), 0)
		require.Equal(t, min(n+19, q.Max-1), offset)
	}
	for n := q.Min; n < q.Max; n++ {
		r, err := s.Message(ctx, "T", 0, n)
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("%300d", n), string(r.Body))
	}
	require.NoError(t, s.Close(ctx))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range check.Run(ctx, d, check.Options{}) {
		require.NoError(t, err)
		require.NotEqual(t, finding.Error, f.Severity, f)
	}
}

func TestSnapshotHoldsEverythingBeforeIt(t *testing.T) {
	for name, change := range map[string]func(*rocketstore.Options){
		"plain":         func(*rocketstore.Options) {},
		"staged":        func(o *rocketstore.Options) { o.Write = mappedfile.Staged },
		"in memory":     func(o *rocketstore.Options) { o.FS = memfs.New() },
		"log elsewhere": func(o *rocketstore.Options) { o.LogDirs = []string{golden.TempDir(t), golden.TempDir(t)} },
	} {
		t.Run(name, func(t *testing.T) {
			ctx, o, backups := t.Context(), small(), golden.TempDir(t)
			change(o)
			s := &journal{Store: open(t, golden.TempDir(t), o)}
			require.NoError(t, s.Snapshot(ctx, filepath.Join(backups, "empty")))
			checkJournal(t, filepath.Join(backups, "empty"), 0)
			require.NoError(t, s.write(ctx, 30))
			putBodies(t, s.Store, "Gone", 0, "a")
			require.NoError(t, errors.Join(s.Trim(ctx, "T", 0, 3), s.DeleteTopic(ctx, "Gone")))
			putBodies(t, s.Store, "Last", 0, "b")
			s.SetConsumerOffset("Last", "G", 0, 1)
			dir := filepath.Join(backups, "full")
			require.NoError(t, s.Snapshot(ctx, dir))
			putBodies(t, s.Store, "Last", 0, "too late")

			checkJournal(t, dir, 30)
			backup := open(t, dir, nil)
			require.Len(t, bodies(t, backup, "T", 0), 27)
			require.Empty(t, bodies(t, backup, "Gone", 0))
			require.Equal(t, []string{"b"}, bodies(t, backup, "Last", 0))
			require.Equal(t, map[int32]int64{0: 1}, (*assembly.Store)(backup).GroupOffsets("Last", "G"))
		})
	}
}

// meddlingDisk counts down the files that a snapshot opens, and calls meddle at 0.
type meddlingDisk struct {
	mappedfile.FS
	left   atomic.Int64
	meddle func()
}

func (d *meddlingDisk) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	stack := make([]byte, 2048)
	if flag == os.O_RDONLY && bytes.Contains(stack[:runtime.Stack(stack, false)], []byte("internal/engine/snapshot.")) && d.left.Add(-1) == 0 {
		d.meddle()
	}
	return d.FS.OpenFile(name, flag, perm)
}

func TestSnapshotWithRetentionBetweenItsSteps(t *testing.T) {
	for _, more := range []int{5, 60} { // the second replaces the whole log
		for step, reached := int64(1+more%3), true; reached; step += longtest.Size[int64](15, 3) {
			reached = false
			t.Run(fmt.Sprint(more, "/", step), func(t *testing.T) {
				ctx, disk := t.Context(), &meddlingDisk{FS: memfs.New()}
				o := neverSyncing(disk)
				o.Retention.Interval = time.Nanosecond
				s := &journal{Store: open(t, "", o)}
				require.NoError(t, errors.Join(s.write(ctx, 50), s.Checkpoint(ctx), s.write(ctx, 20)))
				disk.meddle = func() {
					require.NoError(t, s.write(ctx, more))
					gone, err := s.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 2 * o.SegmentSize})
					require.NoError(t, err)
					require.Positive(t, gone.LogStart)
					reached = true
				}
				disk.left.Store(step)
				dir := filepath.Join(golden.TempDir(t), "backup")
				require.NoError(t, s.Snapshot(ctx, dir))
				require.True(t, reached || step > 20)
				checkJournal(t, dir, 70)
			})
		}
	}
}

func TestSnapshotsBesidePutsAndRetention(t *testing.T) {
	longtest.Only(t)
	ctx, o, home := t.Context(), small(), golden.TempDir(t)
	o.Retention.MaxBytes = 6 * o.SegmentSize
	s := &journal{Store: open(t, home, o)}
	for round := range 10 {
		least, dir, written := s.n.Load(), filepath.Join(golden.TempDir(t), "backup"), make(chan error, 1)
		go func() { written <- s.write(ctx, 150) }()
		if round%2 == 0 {
			require.NoError(t, s.Snapshot(ctx, dir))
		} else { // as storectl does
			d, err := read.Open(os.DirFS(home))
			require.NoError(t, err)
			_, err = backup.Run(ctx, d, &snapshot.Dir{Path: dir}, func(finding.Finding) {})
			require.NoError(t, err)
		}
		require.NoError(t, <-written)
		checkJournal(t, dir, least)
	}
}

func TestAFailedSnapshotLeavesNothing(t *testing.T) {
	home, backups := golden.TempDir(t), golden.TempDir(t)
	s := open(t, home, small())
	require.ErrorIs(t, s.Snapshot(t.Context(), backups), fs.ErrExist)
	require.ErrorContains(t, s.Snapshot(t.Context(), filepath.Join(home, "config", "backup")), "outside")

	var cancel context.CancelFunc
	for want, meddle := range map[error]func(){
		context.Canceled:         func() { cancel() },
		rocketstore.ErrTruncated: func() { require.NoError(t, s.Truncate(t.Context(), 0)) },
		rocketstore.ErrClosed:    func() { require.NoError(t, s.Close(t.Context())) },
	} {
		disk := &meddlingDisk{FS: memfs.New(), meddle: meddle}
		s = open(t, "", neverSyncing(disk))
		putUnawaited(t, s)
		disk.left.Store(3)
		var ctx context.Context
		ctx, cancel = context.WithCancel(t.Context())
		require.ErrorIs(t, s.Snapshot(ctx, filepath.Join(backups, "backup")), want)
		cancel()
		left, err := os.ReadDir(backups)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

// PinsOpenFiles is false on Windows too. Otherwise a cut would wait for the snapshot, from whose own call it comes.
func (*meddlingDisk) PinsOpenFiles() bool { return false }
