package share_test

import (
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/wire/share"
)

var a, b = share.Owner{Account: "a"}, share.Owner{Account: "b"}

// fill takes one at a time from a limit of 100 with a reserve of 4, and returns how many it got.
func fill(l *share.Ledger, o share.Owner) (n int) {
	for l.Take(o, 1, 100, 4) {
		n++
	}
	return n
}

func TestOneOwnerReachesTheLimitAndEachOtherGetsItsReserve(t *testing.T) {
	var l share.Ledger
	require.Equal(t, 100, fill(&l, a))
	require.Equal(t, 4, fill(&l, b))
	require.Zero(t, fill(&l, share.Owner{}))
	l.Give(b, 1)
	require.Zero(t, fill(&l, a))
	require.Equal(t, 1, fill(&l, b))
	require.EqualValues(t, 104, l.Used())
}

func TestAddressesTogetherHaveOnlySoManyReserves(t *testing.T) {
	var l share.Ledger
	for address := netip.MustParseAddr("10.0.0.1"); fill(&l, share.Owner{Address: address}) > 0; {
		address = address.Next()
	}
	require.EqualValues(t, 100+4*share.AddressReserves, l.Used())
	require.Equal(t, 4, fill(&l, a))
}

func TestWhateverOthersDoAnOwnerCanHoldItsReserve(t *testing.T) {
	const limit, reserve = 30, 4
	var l share.Ledger
	owners := []share.Owner{a, b, {Account: "c"}, {Address: netip.IPv6Loopback()}}
	held, rng := map[share.Owner]int64{}, rand.New(rand.NewPCG(1, 0))
	for range 5000 {
		o := owners[rng.IntN(len(owners))]
		n := max(rng.Int64N(20)-9, -held[o])
		if l.Take(o, n, limit, reserve) {
			held[o] += n
		} else {
			require.Greater(t, held[o]+n, int64(reserve))
		}
		require.LessOrEqual(t, held[o], int64(limit))
		require.LessOrEqual(t, l.Used(), int64(limit+reserve*len(owners)))
	}
	for o, n := range held {
		l.Give(o, n)
	}
	require.Zero(t, l.Used())
	require.True(t, l.Take(share.Owner{}, limit, limit, reserve))
}

func TestTakingAllocatesNothing(t *testing.T) {
	var l share.Ledger
	require.Zero(t, testing.AllocsPerRun(100, func() {
		l.Take(a, 1, 100, 4)
		l.Give(a, 1)
	}))
}

func BenchmarkTakeAndGive(bench *testing.B) {
	var l share.Ledger
	bench.ReportAllocs()
	for bench.Loop() {
		l.Take(a, 1, 100, 4)
		l.Give(a, 1)
	}
}
