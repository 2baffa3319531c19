package sequencer_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
)

func TestATicketWaitsForAllEarlierOnesWithItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var line sequencer.Line
		for range 3 { // with reused tickets too
			first, second, refused, both := line.Join(1), line.Join(2), line.Join(1), line.Join(3)
			unused := line.Join(2)
			var served atomic.Bool
			go func() { both.Await(); served.Store(true) }()
			for _, step := range []func(){refused.Release, func() { sequencer.Pass(second.Await()) }, second.Release, first.Release} {
				synctest.Wait()
				require.False(t, served.Load())
				step()
			}
			synctest.Wait()
			require.True(t, served.Load())
			both.Release()
			unused.Release()
		}
	})
}

func TestATurnAllocatesNothing(t *testing.T) {
	var line sequencer.Line
	require.Zero(t, testing.AllocsPerRun(100, func() {
		ticket := line.Join(sequencer.KeyOf("T"))
		sequencer.Pass(ticket.Await())
		ticket.Release()
	}))
}
