package workqueue

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheDefaultBackoffEndsAtAnHourAndVaries(t *testing.T) {
	seen := map[time.Duration]bool{}
	for _, attempt := range []int{13, 14, 64, 65, math.MaxInt} {
		d := defaultBackoff(attempt)
		require.LessOrEqual(t, d, time.Hour)
		require.Greater(t, d, time.Hour/2)
		seen[d] = true
	}
	require.Greater(t, len(seen), 1)
}
