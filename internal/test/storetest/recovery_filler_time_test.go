package storetest

import (
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// After a crash, recovery reads only the recent log. The record before the damage may lie before that part.
func TestAFillerAtTheStartOfTheWalkHasTheTimeOfTheRecordBefore(t *testing.T) {
	const began, minute = 1_700_000_000_000, 60_000
	var now atomic.Int64
	now.Store(began)
	o := small()
	o.FS, o.Logger, o.Now = memfs.New(), slog.New(slog.DiscardHandler), now.Load
	s := open(t, "", o)
	put := func(topic string, size int) rocketstore.PutResult {
		res, err := s.Put(t.Context(), msg(topic, 0, stepBody(0, size), "", ""))
		require.NoError(t, err)
		now.Add(minute)
		return res
	}
	put("T", 7000)
	damaged := put("T", 2000).PhysicalOffset
	require.Equal(t, o.SegmentSize, damaged)
	put("Other", 100)
	require.NotEmpty(t, bodies(t, s, "Other", 0))
	require.NoError(t, s.Checkpoint(t.Context()))
	require.NoError(t, s.Abandon())
	patchIn(t, o.FS, "commitlog", o.SegmentSize, damaged+100, "\xff")

	o.Recovery = recovery.Options{OnDamage: recovery.Skip, VerifyBytes: 1}
	s = open(t, "", o)
	raw, err := (*assembly.Store)(s).RawAt(damaged)
	require.NoError(t, err)
	filler, err := commitlog.Decode(raw)
	require.NoError(t, err)
	require.EqualValues(t, began, filler.StoreTimestamp)
}
