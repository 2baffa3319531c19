package forensics_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/bench"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
)

// A snapshot or a kill can come between the creation of an index file and the write of its header.
func TestANewIndexFileWithoutAHeaderIsHealthy(t *testing.T) {
	dir, shape := t.TempDir(), index.Shape{Slots: 10, Entries: 11}
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 64 << 10, IndexSlots: shape.Slots, IndexEntries: shape.Entries})
	require.NoError(t, err)
	_, err = new(bench.Workload).Fill(t.Context(), s, 30)
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "index", "29990101000000000"), make([]byte, shape.Size()), 0o600))
	for f, err := range checker.Run(t.Context(), openFS(t, os.DirFS(dir)), checker.Options{}) {
		t.Error(f, err)
	}
}
