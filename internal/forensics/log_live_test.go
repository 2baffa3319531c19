package forensics_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/torn"
)

// The walk has buffered zeros where the writer then puts its records.
func TestAWalkLosesNoRecordToAWriterThatOvertakesIt(t *testing.T) {
	s := torn.New(t, "4.9")
	s.Dir, s.Options.SegmentSize = t.TempDir(), 8<<20
	s.With(func(store *rocketstore.Store) {
		commit := func(id string, n int) {
			s.Commit(store, id, n)
			_, end := store.Bounds()
			require.NoError(t, store.WaitDispatched(t.Context(), end))
		}
		commit("first", 1)
		n := 0
		for _, err := range open(t, s.Dir).Log(t.Context(), read.LogRange{}, func(f finding.Finding) { t.Error(f) }) {
			require.NoError(t, err)
			n++
			if n == 3 {
				commit("second", 3000)
			}
		}
		require.Equal(t, 3005, n)
	})
}
