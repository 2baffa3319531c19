//go:build interop

package interop_test

import (
	"errors"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
)

var errKilled = errors.New("killed")

// killedAfter lets every call fail after the first one that last accepts.
func killedAfter(t *testing.T, dir string, last func(faultfs.Call) bool) mappedfile.FS {
	fsys, err := mappedfile.OpenDir(dir, nil)
	require.NoError(t, err)
	var dead atomic.Bool
	t.Cleanup(func() { require.True(t, dead.Load(), "the store has not reached that step") })
	return faultfs.Wrap(fsys, func(c faultfs.Call) error {
		if dead.Load() && c.Op != faultfs.Close {
			return errKilled
		}
		if last(c) {
			defer dead.Store(true)
		}
		return c.Do()
	})
}

func renamesTo(name string) func(faultfs.Call) bool {
	return func(c faultfs.Call) bool { return c.Op == faultfs.Rename && c.NewName == name }
}

// leaveErase leaves the copy of a segment that a killed erase leaves in a log with a directory of its own.
func leaveErase(t *testing.T, dir string) {
	fsys, err := mappedfile.OpenDir(dir, &mappedfile.DirOptions{Elsewhere: &mappedfile.Folder{Name: "commitlog", Dirs: []string{filepath.Join(dir, "commitlog")}}})
	require.NoError(t, err)
	f, err := fsys.(interface {
		CreateSuccessor(name string) (mappedfile.File, error)
	}).CreateSuccessor(path.Join("commitlog", mappedfile.SegmentName(0)))
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(f.Name(), "commitlog/"))
	require.NoError(t, f.Close())
}

// checkpointAll waits for dispatch first, because a checkpoint covers only the messages that are dispatched.
func (c *compacted) checkpointAll() {
	_, end := c.embedded.Bounds()
	require.NoError(c.t, errors.Join(c.embedded.WaitDispatched(c.t.Context(), end), c.embedded.Checkpoint(c.t.Context())))
}

func TestRocketMQStartsAfterAKillInCompaction(t *testing.T) {
	inShifts(t, wireLines()[2], "policy_of_old_messages_and_erase", func(t *testing.T, s *shifts) {
		c := newCompacted(s, true)
		var clock atomic.Int64
		clock.Store(time.Now().Add(-time.Hour).UnixMilli())
		c.now = func() int64 { return clock.Load() }
		c.open(killedAfter(t, s.masterDir, renamesTo("config/topics.json")))
		for range 200 {
			clock.Add(1000)
			c.send(1)
		}
		c.checkpointAll()
		require.ErrorIs(t, c.embedded.SetCompacted("Prices"), errKilled)
		_ = c.embedded.Abandon()
		c.embedded = nil
		leaveErase(t, s.masterDir)
		s.settings["compactionScheduleInternal"] = "3600000" // RocketMQ's own rounds race with its new files
		s.beginReal(nil)
		c.awaitState(len(c.sent))
		c.send(80)
		c.awaitState(len(c.sent))
	})
	for name, root := range map[string]string{"new_log_file": compactlog.LogRoot, "new_pair": compactlog.UnitRoot} {
		inShifts(t, wireLines()[2], name, func(t *testing.T, s *shifts) {
			c := newCompacted(s, true)
			c.embed(killedAfter(t, s.masterDir, renamesTo(root+"/Prices/1/"+mappedfile.SegmentName(3312))))
			c.send(30)
			require.ErrorIs(t, c.embedded.Compact(t.Context(), "Prices"), errKilled)
			_ = c.embedded.Abandon()
			c.embedded = nil
			s.beginReal(nil)
			c.goOn()
		})
	}
	inShifts(t, wireLines()[2], "deletion", func(t *testing.T, s *shifts) {
		c := newCompacted(s, true)
		c.embed(killedAfter(t, s.masterDir, func(c faultfs.Call) bool {
			return c.Op == faultfs.Remove && strings.HasPrefix(c.Name, compactlog.LogRoot+"/Prices/1/")
		}))
		c.send(60)
		c.checkpointAll()
		require.ErrorIs(t, c.embedded.DeleteTopic(t.Context(), "Prices"), errKilled)
		_ = c.embedded.Abandon()
		c.embedded = nil
		s.beginReal(nil)
		_, n, _ := c.consume()
		require.Zero(t, n)
	})
}
