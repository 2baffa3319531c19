package main

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// openWaiting returns a store in memory whose puts wait for their sync. On a bare memfs.FS they would not.
func openWaiting(t *testing.T) *rocketstore.Store {
	store, err := rocketstore.Open("", &rocketstore.Options{
		FS: struct{ *memfs.FS }{memfs.New()}, SegmentSize: 1 << 20, QueueSegmentSize: 40_000, NoIndex: true, FlushEvery: time.Hour,
	})
	require.NoError(t, err)
	return store
}

func TestPublishSucceedsDuringAStop(t *testing.T) {
	store := openWaiting(t)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, publish(ctx, store, newMessage("orders", nil, "tea")))
	require.NoError(t, store.Close(ctx))
}

func TestPublishSyncsOnceForAllItsMessages(t *testing.T) {
	store := openWaiting(t)
	tea := newMessage("orders", nil, "tea")
	require.NoError(t, publish(t.Context(), store, tea)) // it creates the files
	for _, n := range []int{10, 1000} {
		before := store.Stats().Syncs
		require.NoError(t, publish(t.Context(), store, slices.Repeat([]*message.Message{tea}, n)...))
		require.EqualValues(t, 1, store.Stats().Syncs-before, "%d messages", n)
		unsynced := store.Stats().Unsynced
		require.Zero(t, unsynced, "%d messages", n)
	}
	require.NoError(t, store.Close(t.Context()))
}

func TestAStopEndsTheWaitForTheLock(t *testing.T) {
	dir := t.TempDir()
	old, err := open(t.Context(), dir)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	_, err = open(ctx, dir)
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, old.Close(ctx))
}

func Example() {
	main()
	// Output:
	// session/till-1: qos=1
	// orders.created 0: coffee
	//   TTL="\x00\x01"
	// orders.created 1: tea
	// clients.connected 0: till-1
	// making coffee
	// making tea
	// Payments 0: paid
	// queues: 2 messages: 2 jobs: 0
}
