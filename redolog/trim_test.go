package redolog_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/redolog"
)

// Units at or after the cut are removed from the disk, so that new units are not skipped.
func TestTruncateFromCutsWithTheCommitLog(t *testing.T) {
	for _, keep := range []int64{35, 34, 30, 29, 20, 13, 10, 1, 0} {
		fsys := memfs.New()
		log := filled(t, fsys, 35)
		removed, err := log.TruncateFrom(unit(keep).PhysicalOffset)
		require.NoError(t, err)
		require.Equal(t, 35-keep, removed)
		_, next := log.Bounds()
		require.Equal(t, keep, next)
		require.Len(t, layout.Names(t, fsys), int((keep+perFile-1)/perFile))
		if rest := keep % perFile; rest != 0 {
			b := layout.Read(t, fsys, keep/perFile*200)
			require.Equal(t, make([]byte, len(b)-int(rest)*20), b[rest*20:])
		}
		last, ok := log.Last()
		require.Equal(t, keep > 0, ok)
		if ok {
			require.Equal(t, unit(keep-1), last)
		}
		// A lower offset than the stale ones had: 3.1 would skip it.
		appended, err := log.Append(redolog.Unit{PhysicalOffset: unit(keep).PhysicalOffset, Size: 1, TagsCode: 7})
		require.NoError(t, err)
		require.True(t, appended)
		log = reopen(t, fsys, log)
		_, next = log.Bounds()
		require.Equal(t, keep+1, next)
	}
}

// A second truncation only removes stray bytes after the end.
func TestTruncateFromCleansAfterTheEnd(t *testing.T) {
	fsys := memfs.New()
	require.NoError(t, filled(t, fsys, 13).Close())
	layout.Harm(t, fsys, 14, 0, 1, 2, 3) // after an empty slot
	log := open(t, fsys, small())
	for range 2 {
		removed, err := log.TruncateFrom(1 << 40)
		require.NoError(t, err)
		require.Zero(t, removed)
		require.Equal(t, make([]byte, 7*20), layout.Read(t, fsys, 200)[3*20:])
	}
	require.Equal(t, span(0, 13), indexes(t, log, 0))
}

func TestTruncateAfterAndRemoveAll(t *testing.T) {
	fsys := memfs.New()
	log := filled(t, fsys, 35)
	require.NoError(t, log.TruncateAfter(99))
	require.NoError(t, log.TruncateAfter(21))
	require.Equal(t, span(0, 21), indexes(t, log, 0))
	require.NoError(t, log.RemoveAll())
	require.Empty(t, layout.Names(t, fsys))
	_, ok := log.Last()
	require.False(t, ok)
	_, err := log.Append(unit(0))
	require.NoError(t, err)
	require.Equal(t, span(0, 1), indexes(t, log, 0))
}

func TestOpenSetOfALogWithoutItsFirstFiles(t *testing.T) {
	fsys := memfs.New()
	log := filled(t, fsys, 35)
	_, err := log.DeleteBefore(unit(1000).PhysicalOffset)
	require.NoError(t, err)
	s, err := reopen(t, fsys, log).OpenSet()
	require.NoError(t, err)
	require.Equal(t, []int64{unit(31).PhysicalOffset, unit(33).PhysicalOffset, unit(34).PhysicalOffset}, slices.Collect(s.All()))
}
