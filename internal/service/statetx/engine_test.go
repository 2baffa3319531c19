package statetx_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/statetx"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/test/servicetest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// prepared returns an engine with one open transaction, and the request that commits it. No end reaches its table.
func prepared(t *testing.T, store *servicetest.Store) (*statetx.Engine, transaction.End) {
	t.Helper()
	states, err := txstate.Open(store.Parts.FS, txstate.Dir, &txstate.Options{SegmentSize: 100 * txstate.RecordSize})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, states.Close()) })
	e := statetx.New(store, transaction.CheckOptions{}, states, nil)
	res, err := e.Prepare(t.Context(), message.Message{Topic: "T", Body: []byte("paid"), Properties: "PGROUP\x01shop"}, change.Loose)
	require.NoError(t, err)
	require.NoError(t, states.Append(0, txstate.Record{CommitOffset: res.PhysicalOffset, Size: int32(res.Size), State: txstate.Prepared}))
	return e, transaction.End{ProducerGroup: "shop", PreparedOffset: res.PhysicalOffset, Number: res.QueueOffset, Commit: true}
}

func TestAFailedEndLeavesTheTransactionOpen(t *testing.T) {
	store := servicetest.New(t)
	e, commit := prepared(t, store)
	store.Room = 0
	_, err := e.End(t.Context(), commit)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.EqualValues(t, 1, servicetest.Pending(t, e).Transactions)
	store.Room = 1
	_, err = e.End(t.Context(), commit)
	require.NoError(t, err)
}

func TestAnEndCountsBeforeItIsInTheTableUntilACut(t *testing.T) {
	e, commit := prepared(t, servicetest.New(t))
	res, err := e.End(t.Context(), commit)
	require.NoError(t, err)
	require.NoError(t, e.Restore())
	_, err = e.End(t.Context(), commit)
	require.ErrorIs(t, err, transaction.ErrAlreadyEnded)
	require.NoError(t, e.Undo(&cut.Plan{At: res.PhysicalOffset}))
	_, err = e.End(t.Context(), commit)
	require.NoError(t, err)
}
