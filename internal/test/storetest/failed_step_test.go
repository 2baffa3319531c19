package storetest

import (
	"io/fs"
	"math"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/txstate"
)

// Without the marker, the folders of a state table identify a store as 3.1.
func TestAnOpeningThatCannotSaveTheMarkerMakesNoStateTable(t *testing.T) {
	disk, o := memfs.New(), small()
	o.Dialect, o.Transactions = "4.9", rocketstore.StateTable
	o.FS = faultfs.On(disk, faultfs.Rename, func(c faultfs.Call) error {
		if c.NewName == layout.Marker {
			return syscall.EACCES
		}
		return c.Do()
	})
	_, err := rocketstore.Open("", o)
	require.ErrorIs(t, err, syscall.EACCES)
	_, err = disk.ReadDir(txstate.Dir)
	require.ErrorIs(t, err, fs.ErrNotExist)
}

// A saved end may go only when the synced files of its queue show it.
func TestACloseThatCannotSyncTheQueuesKeepsTheSavedEnds(t *testing.T) {
	var broken atomic.Bool
	s := newBatcher(t, func(o *rocketstore.Options) {
		o.FS = faultfs.Wrap(o.FS, func(c faultfs.Call) error {
			syncs := c.Op == faultfs.Sync || c.Op == faultfs.SyncRange
			if broken.Load() && syncs && strings.Contains(c.Name, "consumequeue") {
				return syscall.EIO
			}
			return c.Do()
		})
	})
	s.fill("T", 0, 3)
	s.fill("Other", 0, 100)
	expired, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.Len(t, expired.Queues, 1)

	s.fill("T", 0, 1)
	_, end := s.Bounds()
	require.NoError(t, s.WaitDispatched(t.Context(), end))
	broken.Store(true)
	require.ErrorIs(t, s.Close(t.Context()), syscall.EIO)

	ends, _, err := ownfile.LoadIdleQueues(s.disk)
	require.NoError(t, err)
	require.EqualValues(t, 3, ends[ownfile.IdleKey("T", 0)])
}

func TestADropQueueThatFailsKeepsTheCompactedMessages(t *testing.T) {
	var broken atomic.Bool
	p := newPrices(t, func(o *rocketstore.Options) {
		o.FS = faultfs.On(o.FS, faultfs.Rename, func(c faultfs.Call) error {
			if broken.Load() && c.NewName == layout.DeletedTopics {
				return syscall.EIO
			}
			return c.Do()
		})
	})
	p.set("old", "only in the compaction log")
	p.pushOut()
	_, err := p.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	p.set("new", "in the commit log")

	broken.Store(true)
	require.ErrorIs(t, (*assembly.Store)(p.Store).DropQueue(t.Context(), "Prices", 0, math.MaxInt64), syscall.EIO)
	require.Len(t, bodies(t, p.Store, "Prices", 0), 2)
}
