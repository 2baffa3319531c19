package storetest

import (
	"errors"
	"fmt"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// openWithoutHalves opens a store whose half topic has lost its queue, on a disk without room for that. It then makes room.
func openWithoutHalves(t *testing.T, fsys *memfs.FS, meanwhile func(*rocketstore.Store)) (*rocketstore.Store, *crashfs.FS) {
	const queue = recovery.QueueDir + "/" + names.HalfTopic
	require.NoError(t, errors.Join(safefile.RemoveAll(fsys, queue), fsys.Remove(derive.CheckpointFile)))
	disk := crashfs.New(fsys)
	disk.Fail(crashfs.OpMkdir, queue, syscall.ENOSPC)
	s := open(t, "", heldOn(disk))
	require.Positive(t, s.Stats().Undispatched, "the replay is postponed")
	meanwhile(s)
	disk.Fail(crashfs.OpMkdir, queue, nil)
	time.Sleep(5 * time.Second)
	return s, disk
}

func TestEndedTransactionsStayEndedIfAFullDiskPostponesTheirReplay(t *testing.T) {
	for _, saved := range []bool{false, true} {
		for _, used := range []bool{false, true} {
			t.Run(fmt.Sprintf("saved=%t/used=%t", saved, used), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fsys := memfs.New()
					s := open(t, "", heldOn(fsys))
					var half rocketstore.PutResult
					for _, commit := range []bool{true, false} {
						var err error
						half, err = s.Put(t.Context(), transactional(t, strconv.FormatBool(commit)))
						require.NoError(t, err)
						_, err = s.EndTransaction(t.Context(), endOf(half, commit))
						require.NoError(t, err)
					}
					time.Sleep(time.Second) // for dispatch
					require.NoError(t, s.Sync())
					if saved {
						require.NoError(t, s.SaveConsumerOffsets())
					}
					require.NoError(t, s.Abandon())

					s, disk := openWithoutHalves(t, fsys, func(s *rocketstore.Store) {
						if used { // this reads the op messages before their half messages
							_, err := s.EndTransaction(t.Context(), endOf(half, false))
							require.Error(t, err)
							_ = s.SaveConsumerOffsets()
						}
					})
					require.Empty(t, openSet(t, s))
					require.NoError(t, s.Close(t.Context()))
					require.Empty(t, openSet(t, open(t, "", heldOn(disk))))
				})
			})
		}
	}
}

func TestProgressPastTheEndHidesNoTransactionAfterAPostponedReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := memfs.New()
		s := open(t, "", heldOn(fsys))
		_, err := s.Put(t.Context(), transactional(t, "old"))
		require.NoError(t, err)
		s.SetConsumerOffset(names.HalfTopic, names.TransactionGroup, 0, 2)
		require.NoError(t, errors.Join(s.SaveConsumerOffsets(), s.Abandon()))

		s, _ = openWithoutHalves(t, fsys, func(*rocketstore.Store) {})
		half, err := s.Put(t.Context(), transactional(t, "new"))
		require.NoError(t, err)
		require.Len(t, openSet(t, s), 2)
		_, err = s.EndTransaction(t.Context(), endOf(half, true))
		require.NoError(t, err)
	})
}
