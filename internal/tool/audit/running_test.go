package audit_test

import (
	"context"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

var soak = flag.Int("soak", 0, "snapshots and checks beside a writer that never rests")

// writer keeps a window of keys in two queues. Step n adds key n, and deletes key n-window, in one atomic batch.
type writer struct {
	store
	opened *rocketstore.Store
	steps  atomic.Int64
}

const window = 8

func newWriter(t *testing.T, o rocketstore.Options) *writer {
	t.Helper()
	w := &writer{store: store{T: t}.sibling()}
	o.SegmentSize, o.QueueSegmentSize, o.IndexSlots, o.IndexEntries = 4096, 400, 16, 256
	o.Compaction = rocketstore.Compaction{SegmentSize: 1, QueueSegmentSize: 6 * compactlog.UnitSize}
	var err error
	w.opened, err = rocketstore.Open(w.dir, &o)
	require.NoError(t, err)
	require.NoError(t, w.opened.SetCompacted("T"))
	t.Cleanup(func() { require.NoError(t, w.opened.Close(context.WithoutCancel(t.Context()))) })
	w.work(2 * window)
	return w
}

// work takes some steps, runs a round and expires the commit log.
func (w *writer) work(steps int) {
	for range steps {
		b, n := w.opened.NewBatch(), w.steps.Load()
		for id := range int32(2) {
			b.Put(keyed("T", id, strconv.FormatInt(n-window, 10), ""))
			b.Put(keyed("T", id, strconv.FormatInt(n, 10), "value"))
		}
		_, err := b.Commit(w.Context())
		require.NoError(w, err)
		w.steps.Add(1)
	}
	require.NoError(w, w.opened.Compact(w.Context(), "T"))
	_, err := w.opened.Expire(w.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(w, err)
}

// requireWindow checks that a snapshot has the state after one step, at least the given one.
func (s store) requireWindow(steps int64) {
	s.with(func(opened *rocketstore.Store) {
		got, want := [2]map[int64]bool{{}, {}}, map[int64]bool{}
		for id, keys := range got {
			for r, err := range opened.Messages("T", int32(id), 0) {
				require.NoError(s, err)
				n, _ := strconv.ParseInt(string(compactlog.Key(&r)), 10, 64)
				keys[n], steps = true, max(steps, n+1)
				if len(r.Body) == 0 {
					delete(keys, n)
				}
			}
		}
		for n := steps - window; n < steps; n++ {
			want[n] = true
		}
		require.Equal(s, [2]map[int64]bool{want, want}, got)
	})
}

// interrupted calls a function before one use of a compaction file.
type interrupted struct {
	fs.FS
	left int
	call func()
}

func (f *interrupted) Open(name string) (fs.File, error) {
	if strings.HasPrefix(name, compactlog.Root+"/") {
		f.left--
		if f.left == -1 {
			f.call()
		}
	}
	return f.FS.Open(name)
}

func (s store) requireNoAlarm(d *read.Dir) {
	for f, err := range check.Run(s.Context(), d, check.Options{}) {
		require.NotContains(s, fmt.Sprint(err), compactlog.Root+"/")
		require.False(s, f.Severity != finding.Info && strings.HasPrefix(f.File, compactlog.Root), f)
	}
}

func TestARoundAtAnyMomentOfASnapshotOrCheck(t *testing.T) {
	longtest.Only(t)
	w := newWriter(t, rocketstore.Options{})
	for at, reached := 0, true; reached; at += 7 {
		files := &interrupted{os.DirFS(w.dir), at, func() { w.work(1 + at%window) }}
		d, err := read.Open(files)
		require.NoError(t, err)
		steps := w.steps.Load()
		backup := w.snapshot(d)
		reached, files.left = files.left < 0, at
		w.requireNoAlarm(d)
		w.requireNoAlarm(backup.inspect())
		backup.requireWindow(steps)
	}
}

func TestSnapshotsBesideRounds(t *testing.T) {
	longtest.Only(t)
	for _, o := range []rocketstore.Options{{}, {FS: memfs.New()}} {
		w := newWriter(t, o)
		var done atomic.Bool
		var group sync.WaitGroup
		group.Go(func() {
			for i := 0; !done.Load() && (i < 5 || *soak > 0); i++ {
				w.work(1 + i%5)
			}
		})
		if o.FS != nil && *soak == 0 { // on the heap, the race detector objects to copying a mapped queue that grows
			group.Wait()
		}
		for range max(3, *soak) {
			steps, backup := w.steps.Load(), w.sibling()
			require.NoError(t, w.opened.Snapshot(t.Context(), backup.dir))
			w.requireNoAlarm(backup.inspect())
			backup.requireWindow(steps)
			if *soak > 0 && o.FS == nil {
				w.requireNoAlarm(w.inspect())
			}
			backup.remove(".")
		}
		done.Store(true)
		group.Wait()
	}
}
