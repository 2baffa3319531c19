package storetest

import (
	"os"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// withoutRoomForMarker returns a store of dialect 5.3, which its files do not show. While full is set, its marker cannot even be
// overwritten, as on a copy-on-write disk.
func withoutRoomForMarker(t *testing.T) (_ *batcher, full *atomic.Bool) {
	full = new(atomic.Bool)
	s := newBatcher(t, func(o *rocketstore.Options) {
		o.Dialect, o.FS = "5.3", faultfs.On(o.FS, faultfs.Write, func(c faultfs.Call) error {
			if full.Load() && strings.HasPrefix(c.Name, layout.Marker) {
				return syscall.ENOSPC
			}
			return c.Do()
		})
	})
	s.opts.Dialect = ""
	return s, full
}

func TestTruncateOnAFullDiskKeepsTheMarker(t *testing.T) {
	s, full := withoutRoomForMarker(t)
	stored := s.fill("T", 0, 3)
	require.NoError(t, s.Sync())
	s.offline(func() {})
	full.Store(true)
	require.ErrorIs(t, s.Truncate(t.Context(), stored[1].PhysicalOffset), rocketstore.ErrDiskFull)
	full.Store(false)
	s.kill()
	require.Equal(t, "5.3", s.Dialect().Name)
	require.Len(t, bodies(t, s.Store, "T", 0), 3)
}

func TestPutsWaitForAMarkerThatClaimsTooMuch(t *testing.T) {
	s, full := withoutRoomForMarker(t)
	damaged := s.fill("T", 0, 3)[1]
	require.NoError(t, s.Close(t.Context()))
	f, err := s.disk.OpenFile(path.Join(derive.CommitLogDir, mappedfile.SegmentName(0)), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, damaged.Size), damaged.PhysicalOffset)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	require.NoError(t, s.disk.WriteFile(layout.Abort, nil))
	full.Store(true)
	s.opts.Recovery.OnDamage = recovery.CutAndKeep
	s.Store = open(t, "", s.opts)
	require.ErrorIs(t, s.Close(t.Context()), rocketstore.ErrDiskFull)

	s.opts.Recovery.OnDamage = recovery.Refuse
	s.Store = open(t, "", forCopying(s.opts))
	require.Equal(t, "5.3", s.Dialect().Name)
	require.Len(t, bodies(t, s.Store, "T", 0), 1)
	_, err = s.Put(t.Context(), msg("T", 0, "new", "", ""))
	require.ErrorIs(t, err, rocketstore.ErrDiskFull)
	require.ErrorIs(t, (*assembly.Store)(s.Store).AppendRaw(t.Context(), damaged.PhysicalOffset, []byte{0}), rocketstore.ErrDiskFull)

	full.Store(false)
	s.fill("T", 0, 1)
	marker, err := ownfile.LoadMarker(s.disk)
	require.NoError(t, err)
	require.Equal(t, damaged.PhysicalOffset, marker.Clean.Dispatched)
}
