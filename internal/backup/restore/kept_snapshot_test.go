package restore_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	dirs "github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
)

// watchedDir calls a function before each file of a snapshot.
type watchedDir struct {
	*snapshot.Dir
	before func(name string)
}

func (d watchedDir) Create(name string, size int64) (snapshot.TargetFile, error) {
	d.before(name)
	return d.Dir.Create(name, size)
}

// copyDir makes a snapshot from outside, as storectl does.
func (s *site) copyDir(sharing string, before func(name string)) (dir string, found []finding.Finding) {
	d, err := read.Open(os.DirFS(s.dir))
	require.NoError(s.t, err)
	dir = newPath(s.t)
	to := &snapshot.Dir{From: snapshot.Home{Dir: s.dir}, Path: filepath.Join(dir+".partial", "store"), Sharing: sharing}
	_, err = dirs.Run(s.ctx, d, watchedDir{to, before}, func(f finding.Finding) { found = append(found, f) })
	require.NoError(s.t, err)
	require.NoError(s.t, to.Finish(dir))
	return dir, found
}

// openCopy checks a snapshot, and opens it with default options.
func (s *site) openCopy(dir string) *site {
	s.t.Helper()
	c := &site{t: s.t, dir: dir}
	files, err := filepath.Glob(filepath.Join(dir, layout.KeptPrefix+"*"))
	require.NoError(s.t, err)
	require.Len(s.t, files, len(c.keptFiles()))
	c = open(s.t, dir, s.bucket, nil)
	require.NoError(s.t, c.Close(s.ctx))
	require.Empty(s.t, errorsIn(s.t, dir))
	return open(s.t, dir, s.bucket, nil)
}

func TestASnapshotOfAStoppedStoreLinksItsKeptFiles(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		require.NoError(t, s.Close(s.ctx))
		for _, sharing := range []string{"link", "copy"} {
			dir, found := s.copyDir(sharing, func(string) {})
			require.Empty(t, found)
			original, err := os.Stat(filepath.Join(s.dir, s.keptFiles()[0].Name()))
			require.NoError(t, err)
			copied, err := os.Stat(filepath.Join(dir, s.keptFiles()[0].Name()))
			require.NoError(t, err)
			require.Equal(t, sharing == "link", os.SameFile(original, copied))
			require.Equal(t, "abc", s.openCopy(dir).letters())
		}
	})
}

func TestASnapshotOfDamagedKeptFilesIsLikeItsSource(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.keep("abc")
		s.keep("def")
		require.NoError(t, s.Close(s.ctx))
		lost, short := s.keptFiles()[0].Name(), s.keptFiles()[1].Name()
		require.NoError(t, os.Remove(filepath.Join(s.dir, lost)))
		require.NoError(t, os.Truncate(filepath.Join(s.dir, short), 100))
		requireEqual := func(dir string) {
			for _, name := range []string{short, layout.KeptList} {
				want, err := os.ReadFile(filepath.Join(s.dir, name))
				require.NoError(t, err)
				got, err := os.ReadFile(filepath.Join(dir, name))
				require.NoError(t, err)
				require.Equal(t, want, got)
			}
		}
		dir, found := s.copyDir("copy", func(string) {})
		require.True(t, slices.ContainsFunc(found, func(f finding.Finding) bool { return f.File == lost }), found)
		requireEqual(dir)

		require.NoError(t, os.WriteFile(filepath.Join(s.dir, layout.KeptList), []byte("not a list"), 0o600))
		dir, _ = s.copyDir("copy", func(string) {})
		requireEqual(dir)
		require.ErrorContains(t, s.backup.Upload(s.ctx, s.dir), layout.KeptList)
	})
}

func TestASnapshotWithPassesBeforeEachFileLosesNothing(t *testing.T) {
	for _, more := range []int64{1, 3} { // the second replaces all kept files
		for step, reached := 1, true; reached; step++ {
			t.Run(fmt.Sprint(more, "/", step), func(t *testing.T) {
				withSite(t, func(t *testing.T, s *site) {
					const before = 3
					for n := range int64(before) {
						require.NoError(t, s.turnOver(n))
					}
					files := 0
					reached = false
					dir, found := s.copyDir("copy", func(string) {
						files++
						if files == step {
							for n := range more {
								require.NoError(t, s.turnOver(before+n))
							}
						}
					})
					reached = files >= step
					require.Empty(t, found)
					open(t, dir, s.bucket, &rocketstore.Options{ReadOnly: true}).requireTurned(before)
					c := s.openCopy(dir)
					c.requireTurned(before)
					q, _ := c.Queue("Orders", 0)
					require.NoError(t, c.turnOver(q.Max/2))
					c.requireTurned(q.Max/2 + 1)
				})
			})
		}
	}
}

func TestASnapshotWithAPassBeforeEachFileRevivesNoTimerOrJob(t *testing.T) {
	for step, reached := 1, true; reached; step++ {
		withSite(t, func(t *testing.T, s *site) {
			s.put("ab")
			require.Equal(t, "ab", s.work("", time.Second))
			cancelled := s.remind("a", time.Minute)
			s.remind("b", time.Minute)
			require.NoError(t, s.churn())
			require.NoError(t, s.CancelTimer(s.ctx, cancelled))
			time.Sleep(2 * time.Second)
			require.Len(t, s.work("a", time.Second), 2)
			require.NoError(t, s.Checkpoint(s.ctx))
			files, added := 0, int64(0)
			dir, _ := s.copyDir("copy", func(string) {
				files++
				if files == step {
					added = s.remind("c", time.Minute)
					require.NoError(t, s.churn())
				}
			})
			reached = files >= step
			_, copied := open(t, dir, s.bucket, &rocketstore.Options{ReadOnly: true}).Bounds() // a writer may append at once
			c := s.openCopy(dir)
			time.Sleep(2 * time.Minute)
			want := []string{"b"}
			if reached && copied > added {
				want = append(want, "c")
			}
			require.ElementsMatch(t, want, c.reminders(), step)
			require.Equal(t, "b", c.work("", time.Hour), step)
		})
	}
}

func TestCopiesOfAStoreWithRunningPassesLoseNothing(t *testing.T) {
	s := newSite(t, buckettest.New())
	ctx, stop := context.WithCancel(s.ctx)
	var passes atomic.Int64
	begun, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for ; ctx.Err() == nil && err == nil; passes.Add(1) {
			err = s.turnOver(passes.Load())
			if passes.Load() == 0 {
				close(begun)
			}
		}
		ended <- err
	}()
	defer func() {
		stop()
		require.NoError(t, <-ended)
	}()
	<-begun
	for range 5 {
		before, dir := passes.Load(), newPath(t)
		require.NoError(t, s.Snapshot(s.ctx, dir))
		s.openCopy(dir).requireTurned(before)
		dir, _ = s.copyDir("link", func(string) {})
		s.openCopy(dir).requireTurned(before)
	}
}

func TestUploadsOfAStoreWithRunningPassesLoseNothing(t *testing.T) {
	s := newSite(t, buckettest.New()).reopenWithBackup()
	var passes atomic.Int64
	ended := make(chan error, 1)
	go func() {
		var err error
		for ; passes.Load() < 12 && err == nil; passes.Add(1) {
			err = s.turnOver(passes.Load())
		}
		ended <- err
	}()
	moments := map[int64]*site{}
	for len(ended) == 0 {
		before := passes.Load()
		require.NoError(t, s.backup.Flush(s.ctx))
		moments[before] = s.cloned()
	}
	require.NoError(t, <-ended)
	require.NoError(t, s.backup.Flush(s.ctx))
	require.NoError(t, s.turnOver(passes.Load()))
	require.NotEmpty(t, s.keptFiles())
	for before, moment := range moments {
		require.Empty(t, moment.problems())
		moment.restore(backup.Point{}).requireTurned(before)
	}
}
