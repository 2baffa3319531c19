package stall_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus/stall"
)

func sample(w *stall.Watch, n int) (r stall.Report) {
	for range n {
		r = w.Sample()
	}
	return r
}

func TestOnlySamplesWithoutProgressCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls stall.Calls
		w := stall.NewWatch(time.Second, 2*time.Second)
		w.Add("write", calls.Read)
		require.Zero(t, sample(w, 5))
		calls.Begin()
		for range 5 { // always busy, but moving
			calls.End()
			calls.Begin()
			require.Zero(t, w.Sample())
		}
		time.Sleep(time.Hour) // as under SIGSTOP
		require.Equal(t, stall.Report{Name: "write", Wait: 3 * time.Second, Recent: 3 * time.Second}, sample(w, 3))
		calls.End()
		require.Equal(t, stall.Report{Recent: 3 * time.Second}, sample(w, 2))
		require.Zero(t, w.Sample())
	})
}

func TestAGrowingBacklogDoesNotExtendTheGrace(t *testing.T) {
	w, grace := stall.NewWatch(time.Second, 0), time.Duration(0)
	w.Add("sync", func() stall.Reading {
		grace += 10 * time.Second
		return stall.Reading{Busy: true, Grace: grace}
	})
	require.Zero(t, sample(w, 11))
	require.Equal(t, time.Second, w.Sample().Wait)
}

func TestLatestAnswersWhileItsMeasurementHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l stall.Latest[int]
		values := make(chan int, 1)
		get := func() int { return l.Get(time.Second, func() int { return <-values }) }
		values <- 1
		require.Equal(t, []int{1, 1, 1}, []int{get(), get(), get()})
		values <- 2
		synctest.Wait()
		values <- 3
		require.Equal(t, 3, get())
	})
}
