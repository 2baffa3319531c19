package halftx_test

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/halftx"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/test/servicetest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// prepared returns an engine with one open transaction, and the request that commits it.
func prepared(t *testing.T, store *servicetest.Store) (*halftx.Engine, transaction.End) {
	t.Helper()
	e := halftx.New(store, halftx.Options{Checks: transaction.CheckOptions{Logger: slog.New(slog.DiscardHandler)}})
	res, err := e.Prepare(t.Context(), message.Message{Topic: "T", Body: []byte("paid"), Properties: "PGROUP\x01shop"}, change.Loose)
	require.NoError(t, err)
	return e, transaction.End{ProducerGroup: "shop", PreparedOffset: res.PhysicalOffset, Number: res.QueueOffset, Commit: true}
}

func TestARepeatedCommitStoresOnlyWhatIsMissing(t *testing.T) {
	for room := range 2 {
		store := servicetest.New(t)
		e, commit := prepared(t, store)
		store.Room = room
		_, err := e.End(t.Context(), commit)
		require.ErrorIs(t, err, syscall.ENOSPC)
		require.EqualValues(t, 1-room, servicetest.Pending(t, e).Transactions, "a stored commit has ended the transaction")
		store.Room = 10
		_, err = e.End(t.Context(), commit)
		require.NoError(t, err)
		require.Equal(t, []string{"paid"}, store.Bodies(t, "T"))
		require.Equal(t, []string{"0"}, store.Bodies(t, names.OpTopic))
		require.Zero(t, servicetest.Pending(t, e))
	}
}

func TestProgressCoversOnlyDurableEndsThatStay(t *testing.T) {
	store := servicetest.New(t)
	e, commit := prepared(t, store)
	finished := func() int64 { return store.Progress().GroupOffsets(names.HalfTopic, names.TransactionGroup)[0] }
	res, err := e.End(t.Context(), commit)
	require.NoError(t, err)
	require.NoError(t, e.Save())
	require.Zero(t, finished())
	require.NoError(t, store.SaveProgress())
	require.NoError(t, e.Save())
	require.EqualValues(t, 1, finished())
	_, end := store.Reader().Bounds()
	plan, err := cut.New(t.Context(), cut.Request{Log: store.Log(), At: res.PhysicalOffset, End: end, Tables: store.Progress()})
	require.NoError(t, err)
	_, err = plan.Apply()
	require.NoError(t, err)
	require.Zero(t, finished())
}
