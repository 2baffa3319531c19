package delays

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALevelIsASetOfWaitingOffsets(t *testing.T) {
	const size = 12
	rng := rand.New(rand.NewPCG(1, 2))
	var l Level
	var finished [size + 1]bool
	for range 5000 {
		switch at := rng.Int64N(size); {
		case rng.IntN(20) == 0:
			l.EndAt(at)
			clear(finished[at:])
		case finished[at]:
			l.reopen(at)
			finished[at] = false
		default:
			l.finish(at)
			finished[at] = true
		}
		first := int64(-1)
		for at := range int64(size + 1) {
			require.Equal(t, !finished[at], l.Waits(at), "%d in %v", at, l)
			if first < 0 && !finished[at] {
				first = at
			}
		}
		require.Equal(t, first, l.First(), l)
	}
}
