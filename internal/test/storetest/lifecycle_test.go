package storetest

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestCloseEndsAWaitForDispatch(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		result := make(chan error)
		go func() { result <- s.WaitDispatched(t.Context(), 1) }()
		synctest.Wait()
		require.NoError(t, s.Close(t.Context()))
		require.ErrorIs(t, <-result, rocketstore.ErrClosed)
	})
}

func TestAClosedOrReadOnlyStoreRefusesCheckpointsAndCommits(t *testing.T) {
	withSmallStore(t, func(t *testing.T, closed *rocketstore.Store, o *rocketstore.Options) {
		require.NoError(t, closed.Close(t.Context()))
		o.ReadOnly = true
		for s, want := range map[*rocketstore.Store]error{closed: rocketstore.ErrClosed, open(t, "", o): mappedfile.ErrReadOnly} {
			require.ErrorIs(t, s.Checkpoint(t.Context()), want)
			require.ErrorIs(t, s.Cursor("T", "G", 0).Commit(commitlog.Record{Topic: []byte("T")}), want)
		}
	})
}

func TestBacklogCountsBytesUntilTheyAreSynced(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		putNumbered(t, s, 0, 2)
		synctest.Wait()
		_, end := s.Bounds()
		for _, want := range []int64{end, 0} {
			unsynced, undispatched := (*assembly.Store)(s).Backlog()
			require.Equal(t, want, unsynced)
			require.Zero(t, undispatched)
			require.NoError(t, s.Sync())
		}
	})
}
