package assembly

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// Retention waits like this, and stopping waits for retention.
func TestStoppingEndsAWaitForDispatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(t.Context(), "", &Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true})
		require.NoError(t, err)
		s.background.Go(func() { err = s.dispatch.Wait(context.Background(), 1) })
		synctest.Wait()
		require.NoError(t, s.Abandon())
		require.ErrorIs(t, err, mappedfile.ErrClosed)
	})
}
