package write

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// Retention sets new limits after each of its steps, and at once asks what the next step must free.
func TestAWaitingWriteIsWantedUntilItFits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, slack = 1000, 100
		w := &SizeWatch{Exceeded: make(chan struct{}, 1)}
		tooTight := Limits{Stop: size / 2, Look: 2 * size, Slack: slack, Largest: size}
		w.Set(tooTight)

		var wantedAtWaking atomic.Int64
		w.End = func() int64 { // the write calls it whenever it wakes
			wantedAtWaking.Store(w.Wanted.Load())
			return 0
		}
		var writer sync.WaitGroup
		var err error
		writer.Go(func() { err = w.claim(t.Context(), request{size: size}) })
		synctest.Wait()

		w.Set(tooTight)
		synctest.Wait()
		wanted := wantedAtWaking.Load()

		roomy := tooTight
		roomy.Stop = size
		w.Set(roomy)
		writer.Wait()
		require.NoError(t, err)
		require.EqualValues(t, size-slack, wanted, "retention would find nothing due, and take that for a failure")
		require.Zero(t, w.Wanted.Load())
	})
}
