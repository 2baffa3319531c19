package instore_test

import (
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// watched counts the rounds and all other uses of the compaction folder, and can fail the rounds.
type watched struct {
	mappedfile.FS
	opened, rounds atomic.Int64
	full           atomic.Bool
}

func (w *watched) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if strings.HasPrefix(name, compactlog.Root) {
		w.opened.Add(1)
	}
	if strings.HasSuffix(name, "keys/new-0") && perm != 0 {
		w.rounds.Add(1)
		if w.full.Load() {
			return nil, syscall.ENOSPC
		}
	}
	return w.FS.OpenFile(name, flag, perm)
}

// keyed is a lone store with the compacted topic K.
type keyed struct {
	*rocketstore.Store
	*watched
	t       *testing.T
	service *compactor.Service
}

func newKeyed(t *testing.T, garbage int64) *keyed {
	k := &keyed{t: t, watched: &watched{FS: memfs.New()}}
	o := small(k.watched)
	o.SegmentSize, o.Compaction = 256<<10, rocketstore.Compaction{SegmentSize: 32 << 10, QueueSegmentSize: 4600}
	var err error
	k.Store, err = rocketstore.Open("", o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, k.Abandon()) })
	k.service = (*assembly.Store)(k.Store).Compactor()
	k.service.SetGarbage(garbage)
	require.NoError(t, k.SetCompacted("K"))
	return k
}

// set puts values of some size for the keys between two numbers.
func (k *keyed) set(queue int32, from, to, size int) {
	for key := from; key < to; key++ {
		m := &message.Message{Topic: "K", QueueID: queue, Body: make([]byte, size), Properties: message.Properties(fmt.Sprintf("KEYS\x01%d\x02", key))}
		_, err := k.Put(k.t.Context(), m)
		require.NoError(k.t, err)
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// held returns the bytes of all copies.
func (k *keyed) held() (bytes int64) {
	dir, err := compactlog.Open(k.FS, compactlog.Options{ReadOnly: true})
	require.NoError(k.t, err)
	for _, name := range dir.Queues() {
		log, err := dir.Open(name)
		require.NoError(k.t, err)
		for _, f := range log.Files() {
			bytes += f.Bytes
		}
	}
	return bytes
}

func TestGarbageOfManySmallQueuesStaysNearItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues, limit, record = 12, 40_000, 1100
		k := newKeyed(t, limit)
		for range 15 {
			for queue := range int32(queues) {
				k.set(queue, 0, 1, 1000)
			}
			pass(time.Second)
			require.Less(t, k.held(), int64(queues*record+limit))
		}
		require.Less(t, k.rounds.Load(), int64(15*queues/3))

		pass(time.Minute)
		opened := k.opened.Load()
		pass(10 * time.Minute)
		require.Equal(t, opened, k.opened.Load(), "an idle store")
	})
}

func TestALargeLiveSetWaitsForItsShareOfGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeyed(t, 5000)
		k.set(0, 0, 200, 1000)
		pass(2 * time.Second)
		live, rounds := k.held(), k.rounds.Load()
		for range 4 {
			k.set(0, 0, 10, 1000)
			k.set(1, 0, 1, 10) // the garbage of the large queue is no reason for a round here
			pass(2 * time.Second)
		}
		require.Equal(t, rounds, k.rounds.Load())
		k.set(0, 0, 100, 0) // small records that free much
		pass(2 * time.Second)
		require.Less(t, k.held(), live*6/10)
	})
}

func TestHurryCollectsLittleGarbageTooButNotWithoutPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeyed(t, 0)
		hurry := func() {
			_, _ = k.Queue("K", 0) // it waits for dispatch
			k.service.Hurry()
			synctest.Wait()
		}
		k.set(0, 0, 50, 1000)
		pass(2 * time.Second)
		live := k.held()
		k.set(0, 0, 1, 1000)
		hurry()
		require.Equal(t, live, k.held())
		for range 20 {
			k.set(0, 0, 1, 1000)
			hurry()
			pass(100 * time.Millisecond)
		}
		pass(2 * time.Minute)
		require.Equal(t, live, k.held())
		require.LessOrEqual(t, k.rounds.Load(), int64(3))

		rounds := k.rounds.Load()
		hurry()
		require.Equal(t, rounds, k.rounds.Load(), "no garbage")
	})
}

func TestAFailedRoundForGarbageIsRepeatedEverMoreRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeyed(t, 5000)
		k.full.Store(true)
		for range 30 {
			k.set(0, 0, 1, 1000)
		}
		pass(time.Minute)
		require.InDelta(t, 5, k.rounds.Load(), 1)
		k.full.Store(false)
		pass(time.Minute)
		require.Less(t, k.held(), int64(2000))
	})
}

func TestKeptDeletionsStayWithinTheLimitOfGarbage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 20_000
		k := newKeyed(t, limit)
		for from := 0; from < 300; from += 30 {
			for queue := range int32(3) {
				k.set(queue, from, from+30, 10)
				k.set(queue, from, from+30, 0)
			}
			pass(time.Second)
			require.Less(t, k.held(), int64(2*limit))
		}
		k.service.Hurry()
		pass(2 * time.Minute)
		require.Less(t, k.held(), int64(limit/2))
		for queue := range int32(3) {
			_, err := k.Message(t.Context(), "K", queue, 595)
			require.NoError(t, err, "the newest deletions stay")
		}
	})
}
