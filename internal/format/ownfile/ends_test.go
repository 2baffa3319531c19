package ownfile_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestSavedEndsAreKeptAndDamageIsReported(t *testing.T) {
	fsys := memfs.New()
	q, damaged, err := ownfile.LoadIdleQueues(fsys)
	require.NoError(t, err)
	require.NoError(t, damaged)
	require.Empty(t, q)
	q[ownfile.IdleKey("T@x", 3)] = 1 << 40
	q["bad@0"] = -1
	require.NoError(t, ownfile.SaveIdleQueues(fsys, q))
	got, damaged, err := ownfile.LoadIdleQueues(fsys)
	require.NoError(t, err)
	require.NoError(t, damaged)
	require.Equal(t, ownfile.IdleQueues{"T@x@3": 1 << 40}, got)

	f, err := fsys.OpenFile(layout.Ends, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("[1"), 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	got, damaged, err = ownfile.LoadIdleQueues(fsys)
	require.NoError(t, err)
	require.ErrorContains(t, damaged, layout.Ends)
	require.Empty(t, got)
}
