package storetest

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/grouptest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// neverSyncing returns options with which the store starts no sync by itself.
func neverSyncing(disk mappedfile.FS) *rocketstore.Options {
	o := small()
	o.Sync = rocketstore.SyncInterval
	o.FS, o.FlushEvery, o.CheckpointEvery, o.HoldDelayed = disk, time.Hour, time.Hour, true
	return o
}

// unawaited returns a message for queue 0 of T whose put does not wait for the disk.
func unawaited(size int) *message.Message {
	p, _ := message.NewProperties(message.PropertyWait, "false")
	return &message.Message{Topic: "T", Body: []byte(strings.Repeat("x", size)), Properties: p}
}

func putUnawaited(t *testing.T, s *rocketstore.Store) int64 {
	t.Helper()
	res, err := s.Put(t.Context(), unawaited(700))
	require.NoError(t, err)
	return res.PhysicalOffset
}

// commitUnawaited commits a batch of n messages and returns the physical offset of the first.
func commitUnawaited(t *testing.T, s *rocketstore.Store, n int) int64 {
	t.Helper()
	b := s.NewBatch()
	for range n {
		b.Put(unawaited(700))
	}
	res, err := b.Commit(t.Context())
	require.NoError(t, err)
	return res[0].PhysicalOffset
}

// keptByPowerCut counts the messages in queue 0 of T after the loss of everything that is not synced.
func keptByPowerCut(t *testing.T, disk *crashfs.FS) int {
	t.Helper()
	return len(bodies(t, open(t, "", neverSyncing(disk.Image(0))), "T", 0))
}

func TestWaitDurableSurvivesAPowerCut(t *testing.T) {
	for _, policy := range []commitlog.SyncPolicy{rocketstore.SyncInterval, rocketstore.SyncGroup} {
		for _, mode := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged} {
			t.Run(fmt.Sprint(policy, "/", mode), func(t *testing.T) {
				disk := crashfs.New(memfs.New())
				o := neverSyncing(disk)
				o.Sync, o.Write = policy, mode
				s := open(t, "", o)
				require.NoError(t, s.WaitDurable(t.Context(), putUnawaited(t, s))) // a new segment is also synced in the background
				at := putUnawaited(t, s)
				require.Equal(t, 1, keptByPowerCut(t, disk), "the put has not waited")
				require.NoError(t, s.WaitDurable(t.Context(), at))
				require.Equal(t, 2, keptByPowerCut(t, disk))
				require.NoError(t, s.WaitDurable(t.Context(), commitUnawaited(t, s, 3)))
				require.Equal(t, 5, keptByPowerCut(t, disk))
				at = commitUnawaited(t, s, 30)
				require.NoError(t, s.WaitDurable(t.Context(), at))
				require.Equal(t, 35, keptByPowerCut(t, disk))

				require.NoError(t, s.Truncate(t.Context(), at))
				require.ErrorIs(t, s.WaitDurable(t.Context(), at), mappedfile.ErrOutOfRange)
				require.NoError(t, s.WaitDurable(t.Context(), putUnawaited(t, s)))
				require.Equal(t, 6, keptByPowerCut(t, disk), "an offset that is used again needs a new sync")
			})
		}
	}
}

func TestWaitDurableOnAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, syncs := hangingDisk()
		o := neverSyncing(disk)
		o.Sync, o.SegmentSize = rocketstore.SyncGroup, 1<<20
		s := open(t, "", o)
		old, err := s.Put(t.Context(), msg("T", 0, "synced", "tag", "key"))
		require.NoError(t, err)
		syncs.Shut()
		ctx, cancel := context.WithTimeout(t.Context(), 7*time.Second)
		defer cancel()
		require.Equal(t, context.DeadlineExceeded, s.WaitDurable(ctx, putUnawaited(t, s)))
		require.NoError(t, s.WaitDurable(ctx, old.PhysicalOffset))

		before := s.Stats().Syncs
		var waiters sync.WaitGroup
		for range 50 {
			at := putUnawaited(t, s)
			waiters.Go(func() {
				if err := s.WaitDurable(t.Context(), at); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		syncs.Open()
		waiters.Wait()
		require.Equal(t, before+1, s.Stats().Syncs, "all waiters share one sync")

		at := putUnawaited(t, s)
		waiters.Go(func() {
			if err := s.WaitDurable(t.Context(), at); err != nil && !errors.Is(err, rocketstore.ErrClosed) {
				t.Error(err)
			}
		})
		require.NoError(t, s.Close(t.Context()))
		waiters.Wait()
		require.ErrorIs(t, s.WaitDurable(t.Context(), 0), rocketstore.ErrClosed)
	})
}

func TestPutLooseNeverWaitsForASync(t *testing.T) {
	for _, properties := range [][]string{
		{message.PropertyWait, "true"},
		{message.PropertyDelay, "3"},
		{"TIMER_DELAY_SEC", "100"},
		{message.PropertyTransactionPrepared, "true", message.PropertyProducerGroup, "P"},
	} {
		o := neverSyncing(faultfs.AsDisk(memfs.New()))
		o.Sync = rocketstore.SyncGroup
		s := open(t, "", o)
		p, err := message.NewProperties(properties...)
		require.NoError(t, err)
		res, err := s.PutLoose(t.Context(), &message.Message{Topic: "T", Properties: p})
		require.NoError(t, err)
		unsynced, _ := (*assembly.Store)(s).Backlog()
		require.EqualValues(t, res.Size, unsynced, properties)
	}
}

func TestWaitDurableRefuses(t *testing.T) {
	disk := crashfs.New(memfs.New())
	s := open(t, "", neverSyncing(disk))
	require.ErrorIs(t, s.WaitDurable(t.Context(), 0), mappedfile.ErrOutOfRange)
	old := putUnawaited(t, s)
	require.NoError(t, s.Sync())
	_, end := s.Bounds()
	for _, at := range []int64{-1, end, 1 << 62} {
		require.ErrorIs(t, s.WaitDurable(t.Context(), at), mappedfile.ErrOutOfRange)
	}
	reader := open(t, "", &rocketstore.Options{FS: disk.Image(1), ReadOnly: true})
	require.ErrorIs(t, reader.WaitDurable(t.Context(), old), mappedfile.ErrReadOnly)

	at := putUnawaited(t, s)
	for _, failure := range []error{syscall.EIO, nil} { // a failed sync is final
		disk.Fail(crashfs.OpSyncRange, "*commitlog*", failure)
		require.ErrorIs(t, s.WaitDurable(t.Context(), at), syscall.EIO)
		require.ErrorIs(t, s.Err(), syscall.EIO)
		require.NoError(t, s.WaitDurable(t.Context(), old))
	}
}

func TestWaitDurableOnAReplicaNeedsTheWholeBatch(t *testing.T) {
	master := open(t, "", neverSyncing(memfs.New()))
	first := commitUnawaited(t, master, 15)
	for _, limit := range []int64{0, assembly.NoDispatchLimit} {
		disk := crashfs.New(memfs.New())
		s := open(t, "", forCopying(neverSyncing(disk)))
		require.NoError(t, (*assembly.Store)(s).LimitDispatch(limit))
		for at, end := master.Bounds(); at < end; _, at = s.Bounds() {
			require.ErrorIs(t, s.WaitDurable(t.Context(), first), mappedfile.ErrOutOfRange, at)
			require.NoError(t, master.ReadRaw(at, 97, func(b []byte) error { return (*assembly.Store)(s).AppendRaw(t.Context(), at, b) }))
		}
		require.NoError(t, s.WaitDurable(t.Context(), first))
		require.Equal(t, 15, keptByPowerCut(t, disk))
	}
}

func TestWaitDurableInAGroupNeedsNoSync(t *testing.T) {
	g := &agreeingGroup{next: map[string]int64{}, changes: make(chan string, 100)}
	var err error
	g.machine, err = grouptest.Open(t.Context(), "", neverSyncing(memfs.New()), g)
	require.NoError(t, err)
	s := (*rocketstore.Store)(g.machine)
	require.ErrorIs(t, s.WaitDurable(t.Context(), 0), mappedfile.ErrOutOfRange)
	require.NoError(t, s.WaitDurable(t.Context(), putUnawaited(t, s)))
	unsynced, _ := (*assembly.Store)(s).Backlog()
	require.Positive(t, unsynced)
	require.NoError(t, s.Close(t.Context()))
}

// Other callers sync in the middle of batches, and wait for offsets that Truncate removes.
func TestWaitDurableBesideOtherWaiters(t *testing.T) {
	longtest.Only(t)
	disk := crashfs.New(memfs.New())
	s := open(t, "", neverSyncing(disk))
	ctx, cancel := context.WithCancel(t.Context())
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	others.Go(func() {
		for ; ctx.Err() == nil; runtime.Gosched() {
			_, end := s.Bounds()
			_ = s.WaitDurable(ctx, end-1)
		}
	})
	for i := 1; i <= 15; i++ {
		putUnawaited(t, s)
		at := commitUnawaited(t, s, 25)
		require.NoError(t, s.WaitDurable(ctx, at))
		unsynced, _ := (*assembly.Store)(s).Backlog()
		require.Zero(t, unsynced)
		putUnawaited(t, s)
		require.NoError(t, s.Truncate(ctx, at))
	}
}
