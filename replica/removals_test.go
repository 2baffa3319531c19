package replica_test

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/replica"
)

func setValue(t *testing.T, s *rocketstore.Store, value string) {
	b := s.NewBatch()
	b.SetValue("k", []byte(value))
	_, err := b.Commit(t.Context())
	require.NoError(t, err)
}

// requireSameCatalog compares the values and the queue of topic T.
func requireSameCatalog(t *testing.T, master, backup *rocketstore.Store) {
	t.Helper()
	want, err := master.Values(t.Context(), "")
	got, err2 := backup.Values(t.Context(), "")
	require.NoError(t, errors.Join(err, err2))
	require.Equal(t, want, got)
	wantQueue, wantLive := master.Queue("T", 0)
	queue, live := backup.Queue("T", 0)
	require.Equal(t, wantQueue, queue)
	require.Equal(t, wantLive, live)
}

func TestACopyFollowsATopicThroughItsDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := startJavaMaster(t), memfs.New()
		m.with(func() { m.knowsQueues = true })
		copiedOffsets := func() map[int32]int64 {
			require.NoError(t, m.copyTo(disk).Run(t.Context()))
			s := open(t, "", small(disk))
			defer func() { require.NoError(t, s.Close(t.Context())) }()
			requireSameCatalog(t, m.store, s)
			return (*assembly.Store)(s).GroupOffsets("T", "G")
		}
		setValue(t, m.store, "v")
		put(t, m.store, "a", 4)
		require.NoError(t, m.store.Trim(t.Context(), "T", 0, 2))
		put(t, m.store, "a", 1)
		m.store.SetConsumerOffset("T", "G", 0, 3)
		m.answer(remoting.GetAllConsumerOffset, offsetTable(3))
		require.Equal(t, map[int32]int64{0: 3}, copiedOffsets())

		require.NoError(t, m.store.DeleteTopic(t.Context(), "T"))
		require.Empty(t, copiedOffsets(), "the master's table dates from before the deletion")

		m.answer(remoting.GetAllConsumerOffset, `{"offsetTable":{"T@G":{0:5},"`+names.BatchTopic+"@"+names.BatchGroup+`":{1:1}}}`)
		require.Equal(t, map[int32]int64{0: 5}, copiedOffsets(), "a group waits for the first new message")
		put(t, m.store, "b", 2)
		require.Equal(t, map[int32]int64{0: 5}, copiedOffsets())
	})
}

func TestALateFollowWarnsThatItLacksOldValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master, o := newStore(t), small(memfs.New())
		backup := open(t, "", o)
		setValue(t, master, "v")
		put(t, master, "a", 80)
		expire(t, master)
		require.NoError(t, connect(t, master, backup, nil))
		requireSameLog(t, master, backup)
		require.NoError(t, backup.Close(t.Context()))
		warnings := open(t, "", o).Report().Warnings
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0].Text, "may lack old values")
	})
}

// stalledCopy connects a follower that confirms an offset and then reads without storing anything, until the test ends.
func stalledCopy(t *testing.T, master *rocketstore.Store) (confirm func(offset int64)) {
	near, far := net.Pipe()
	var confirmed atomic.Int64
	go func() { _ = replica.Feed(t.Context(), master, far, nil) }() // it always fails in the end
	go func() { _, _ = io.Copy(io.Discard, near) }()
	go func() {
		for err := error(nil); err == nil; wait.For(t.Context(), time.Second) {
			_, err = near.Write(binary.BigEndian.AppendUint64(nil, uint64(confirmed.Load())))
		}
	}()
	synctest.Wait()
	return confirmed.Store
}

func TestEmptiedSegmentsWaitForAConnectedCopy(t *testing.T) {
	for name, release := range map[string]func(t *testing.T, master *rocketstore.Store, confirm func(int64)){
		"until it has them":  func(_ *testing.T, master *rocketstore.Store, confirm func(int64)) { confirm(endOf(master)) },
		"for a limited time": func(*testing.T, *rocketstore.Store, func(int64)) { time.Sleep(10 * time.Minute) },
		"but not for a size": func(t *testing.T, master *rocketstore.Store, _ func(int64)) { expire(t, master) },
	} {
		inBubble(t, name, func(t *testing.T) {
			master := newStore(t)
			put(t, master, "a", 80)
			confirm := stalledCopy(t, master)
			require.NoError(t, master.Trim(t.Context(), "T", 0, 80))
			time.Sleep(2 * time.Minute)
			kept, err := master.Expire(t.Context(), rocketstore.ExpireOptions{})
			require.NoError(t, err)
			require.Zero(t, kept.LogStart)
			require.Contains(t, kept.KeptFor, "live copy")

			release(t, master, confirm)
			time.Sleep(time.Minute)
			start, _ := master.Bounds()
			require.Positive(t, start)
			require.NoError(t, master.Close(t.Context()))
		})
	}
}
