package budget_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/wire/budget"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

func TestAFullPoolEvictsUntilTheRestFits(t *testing.T) {
	for largest, want := range map[bool][]int64{false: {1, 5}, true: {5}} {
		p := &budget.Pool{Limit: 10, EvictLargest: largest}
		var evicted []int64
		var shares []*budget.Share
		for i, n := range []int64{0, 1, 5, 3, 4} {
			shares = append(shares, p.Open(func() { evicted = append(evicted, n) }))
			shares[i].Add(n)
		}
		require.Equal(t, want, evicted)
		for _, s := range shares {
			s.Close()
			s.Add(1)
		}
		require.Zero(t, p.Used())
		p.MakeRoom(1)
		require.Equal(t, want, evicted)
	}
}

func TestTheOwnerThatHoldsMostLosesItsLargestShare(t *testing.T) {
	p := &budget.Pool{Limit: 10, EvictLargest: true}
	var evicted []int64
	for i, n := range []int64{2, 3, 2, 4} {
		p.OpenFor(share.Owner{Account: "aaab"[i : i+1]}, func() { evicted = append(evicted, n) }).Add(n)
	}
	require.Equal(t, []int64{3}, evicted)
}
