package largestore_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/largestore"
)

func TestAGeneratedStoreIsHealthy(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, largestore.Generate(dir, largestore.Spec{
		Queues: 10, SparseBytes: 500_000, DenseBytes: 300_000, SegmentSize: 64 << 10, QueueSegmentSize: 400, IndexSlots: 50, IndexEntries: 200,
	}))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for finding, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		require.Zero(t, finding)
	}
	plan, changes, err := rocketstore.Plan(t.Context(), dir, nil)
	require.NoError(t, err)
	require.Empty(t, changes)
	require.GreaterOrEqual(t, plan.LogEnd, int64(800_000))
}
