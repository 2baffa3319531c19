package derive

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestTheSignOfASkipEndsWithItsSegments(t *testing.T) {
	fsys := memfs.New()
	require.False(t, MayHaveSkips(fsys, 0))
	require.NoError(t, SaveSkipSign(fsys, 8192))
	require.True(t, MayHaveSkips(fsys, 4096))
	require.False(t, MayHaveSkips(fsys, 8192))
	require.NoError(t, fsys.WriteFile(layout.Skipped, make([]byte, 5)))
	require.True(t, MayHaveSkips(fsys, 8192), "a damaged sign counts")
}
