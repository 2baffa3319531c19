package commitlog_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
)

// Each sync must serve all writers, not half of them.
func TestOneSyncServesAllWhoWriteAgain(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // yielding then has an order
	const writers, puts = 16, 100
	var written, syncs atomic.Int64
	g := commitlog.NewGroup(func() (int64, error) {
		end := written.Load()
		for range 50 { // the device is slower than the writers
			runtime.Gosched()
		}
		syncs.Add(1)
		return end, nil
	})
	var group sync.WaitGroup
	for range writers {
		group.Go(func() {
			for range puts {
				if err := g.Wait(t.Context(), written.Add(1), time.Hour); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	require.LessOrEqual(t, syncs.Load(), int64(puts+puts/5))
}

func TestOnlyAWaiterThatCannotGiveUpSyncsItself(t *testing.T) {
	broken := errors.New("the device is gone")
	for _, tt := range []struct {
		name    string
		ctx     context.Context
		timeout time.Duration
		result  error
		itself  bool
	}{
		{"nothing ends the wait", context.Background(), commitlog.NoTimeout, nil, true},
		{"the sync fails", context.Background(), commitlog.NoTimeout, broken, true},
		{"a timeout", context.Background(), time.Hour, nil, false},
		{"a context that can end", t.Context(), commitlog.NoTimeout, nil, false},
	} {
		var stack []byte
		g := commitlog.NewGroup(func() (int64, error) { stack = debug.Stack(); return 1, tt.result })
		require.Equal(t, tt.result, g.Wait(tt.ctx, 1, tt.timeout), tt.name)
		require.Equal(t, tt.itself, bytes.Contains(stack, []byte("(*sharedSync).Wait")), tt.name)
	}
}

// A waiter that syncs itself returns after its own sync. Those who came meanwhile get the next one, and may give up.
func TestWaiterThatSyncsItselfHandsOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		synced, results := make(chan int64), make(chan string, 3)
		g := commitlog.NewGroup(func() (int64, error) { return <-synced, nil })
		wait := func(ctx context.Context, upTo int64) {
			go func() { results <- fmt.Sprint(upTo, g.Wait(ctx, upTo, commitlog.NoTimeout)) }()
			synctest.Wait()
		}
		impatient, cancel := context.WithTimeout(t.Context(), 1000*time.Hour)
		defer cancel()
		wait(context.Background(), 1)
		wait(context.Background(), 2)
		wait(impatient, 3)
		require.Equal(t, "3 context deadline exceeded", <-results)
		for upTo := range int64(2) {
			require.Empty(t, results)
			synced <- upTo + 1
			require.Equal(t, fmt.Sprint(upTo+1, nil), <-results)
			synctest.Wait()
		}
	})
}

// Waiters wake each other, so one that leaves at that moment must not strand the rest.
func TestAllWaitersWakeWhileSomeGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiters = 100
		broken := errors.New("the device is gone")
		ending := make(chan context.CancelFunc)
		g := commitlog.NewGroup(func() (int64, error) {
			cancel := <-ending
			go cancel()
			return 0, broken
		})
		for range 20 {
			impatient, cancel := context.WithCancel(t.Context())
			contexts := []context.Context{context.Background(), impatient, t.Context()}
			errs := make([]error, waiters)
			var all sync.WaitGroup
			for i := range errs {
				all.Go(func() { errs[i] = g.Wait(contexts[i%len(contexts)], 1, time.Hour) })
			}
			synctest.Wait()
			ending <- cancel
			all.Wait()
			for i, err := range errs {
				if hasLeft := contexts[i%len(contexts)] == impatient && errors.Is(err, context.Canceled); !hasLeft {
					require.ErrorIs(t, err, broken)
				}
			}
			synctest.Wait()
		}
	})
}

// On a fast disk, hundreds of writers append while the sync of the others runs. On a slow one, they all share each sync.
func TestLargeCrowdsTakeTurnsOnlyOnAFastDisk(t *testing.T) {
	for _, tt := range []struct {
		writers int64
		sync    time.Duration
		all     bool
	}{
		{1, 200 * time.Microsecond, true},
		{16, 200 * time.Microsecond, true},
		{1024, 2 * time.Millisecond, false},
		{1024, 6 * time.Millisecond, true},
	} {
		require.Equal(t, tt.all, commitlog.Quorum(tt.writers, tt.sync) == tt.writers, "%+v", tt)
	}
}

func TestASlowSyncWaitsWhileItsWritersComeBack(t *testing.T) {
	const took, gap = 10 * time.Millisecond, 600 * time.Microsecond
	for name, c := range map[string]struct {
		crowd, comeBack int
		want            time.Duration
	}{
		"all":      {4, 4, 4 * gap},
		"none":     {4, 0, time.Millisecond},
		"one":      {4, 1, 2 * time.Millisecond},
		"too many": {100, 100, took / 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sleep, arrive := commitlog.SleepAfterSync(took, int64(c.crowd))
				for n := 1; n <= c.comeBack; n++ {
					defer time.AfterFunc(time.Duration(n)*gap, func() { arrive(n) }).Stop()
				}
				began := time.Now()
				sleep()
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}
