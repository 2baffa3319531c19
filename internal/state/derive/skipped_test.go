package derive

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestTheSignOfASkipEndsWithItsSegments(t *testing.T) {
	fsys := memfs.New()
	require.Zero(t, SkippedBefore(fsys, 0))
	require.NoError(t, SaveSkipSign(fsys, 8192))
	require.Positive(t, SkippedBefore(fsys, 4096))
	require.Zero(t, SkippedBefore(fsys, 8192))
	require.NoError(t, fsys.WriteFile(layout.Skipped, make([]byte, 5)))
	require.Positive(t, SkippedBefore(fsys, 8192), "a damaged sign counts")
}
