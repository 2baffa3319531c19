package derive_test

import (
	"context"
	"errors"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/redolog"
)

// busyStore dispatches one more record while its derived files are synced.
type busyStore struct {
	derive.Checkpointer
	t         *testing.T
	disk      *crashfs.FS
	queue     *consumequeue.Queue
	end, time int64 // of the last record
	syncErr   error
	syncs     int
}

// newBusyStore returns a store with one record.
func newBusyStore(t *testing.T) *busyStore {
	t.Helper()
	s := &busyStore{t: t, disk: crashfs.New(memfs.New())}
	s.Dialect, s.Tx, s.Live = dialect.V49(), &derive.Transactions{}, s
	queues, err := consumequeue.OpenTable(s.disk, "consumequeue", &consumequeue.Options{SegmentSize: 400})
	require.NoError(t, err)
	var errs [4]error
	s.queue, errs[0] = queues.Ensure("T", 0)
	s.Log, errs[1] = commitlog.Open(s.disk, &commitlog.Options{SegmentSize: 1 << 15})
	s.Index, errs[2] = index.Open(s.disk, "index", &index.Options{Slots: 4, Entries: 16})
	s.Tx.Redo, errs[3] = redolog.Open(s.disk, derive.RedoLogDir, &redolog.Options{SegmentSize: 400})
	require.NoError(t, errors.Join(errs[:]...))
	t.Cleanup(func() { _ = errors.Join(s.Log.Abandon(), s.Index.Close(), s.Tx.Redo.Abandon(), queues.Abandon()) })
	s.add()
	return s
}

// add appends a record and dispatches it.
func (s *busyStore) add() {
	m, at := &message.Message{Topic: "T", Body: []byte("a message")}, s.end
	var put commitlog.Result
	require.NoError(s.t, s.Log.Put(s.t.Context(), m, s.Dialect, &m.StoreHost, s.queue, false, &put))
	_, s.end = s.Log.Bounds()
	s.time = max(put.StoreTimestamp, s.time+1)
	require.NoError(s.t, s.Index.Put(index.Keys{Topic: []byte("T"), Keys: []byte("k"), PhysicalOffset: at, StoreTimestamp: s.time}))
	_, err := s.Tx.Redo.Append(redolog.Unit{PhysicalOffset: at, Size: int32(s.end - at), TagsCode: redolog.Prepared})
	require.NoError(s.t, err)
}

func (s *busyStore) StoreTime() int64 { return s.time }

func (s *busyStore) Sync(context.Context) error {
	s.syncs++
	s.add()
	return s.syncErr
}

func TestAClaimLeavesOutWhatIsDispatchedDuringTheSyncs(t *testing.T) {
	s := newBusyStore(t)
	end, time := s.end, s.time
	mark, err := s.Index.Mark()
	require.NoError(t, err)
	require.NotNil(t, mark)

	claim, err := s.Checkpointer.Sync(t.Context(), end)
	require.NoError(t, err)
	require.Equal(t, 1, s.syncs)
	positions := derive.Positions{LogEnd: -1, LastRecord: -1, Dispatched: end, RedoEnd: 1, Index: mark}
	require.Equal(t, derive.Claim{Positions: positions, Physic: time, Logics: time}, claim)
}

func TestAFailedSyncEndsTheCheckpoint(t *testing.T) {
	s := newBusyStore(t)
	s.syncErr = syscall.ENOSPC
	_, err := s.Checkpointer.Sync(t.Context(), s.end)
	require.ErrorIs(t, err, syscall.ENOSPC)

	s = newBusyStore(t)
	s.disk.Fail(crashfs.OpSync, "", syscall.EIO)
	s.disk.Fail(crashfs.OpSyncRange, "", syscall.EIO)
	_, err = s.Checkpointer.Sync(t.Context(), s.end)
	require.ErrorIs(t, err, syscall.EIO)
	require.Zero(t, s.syncs, "the log is synced before the derived files")
}

func TestAdvanceKeepsWhatAClaimDoesNotKnow(t *testing.T) {
	last := derive.Checkpoint{Physic: 1, Logics: 2, Index: 3, MasterFlushed: 4, ConfirmOffset: 5, Dispatched: 6}
	c := derive.Checkpointer{Dialect: dialect.V49()}
	claim := derive.Claim{Dispatched: 60, Physic: 10}
	require.Equal(t, derive.Checkpoint{Physic: 10, Logics: 2, Index: 3, MasterFlushed: 4, ConfirmOffset: 5}, c.Advance(last, claim))

	c.Dialect.KeepsDispatched = true
	claim.Physic, claim.Logics = 0, 20
	require.Equal(t, derive.Checkpoint{Physic: 1, Logics: 20, Index: 3, MasterFlushed: 4, ConfirmOffset: 5, Dispatched: 60}, c.Advance(last, claim))
}
