package main

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

func TestPublishSucceedsDuringAStop(t *testing.T) {
	store, err := open(t.Context(), t.TempDir())
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, publish(ctx, store, newMessage("orders", nil, "tea")))
	require.NoError(t, store.Close(ctx))
}

func TestPublishSyncsOnceForAllItsMessages(t *testing.T) {
	// A store on a bare memfs.FS never waits for a sync.
	disk := crashfs.New(memfs.New())
	store, err := rocketstore.Open("", &rocketstore.Options{
		FS: disk, SegmentSize: 1 << 20, QueueSegmentSize: 40_000, NoIndex: true, FlushEvery: time.Hour,
	})
	require.NoError(t, err)
	tea := newMessage("orders", nil, "tea")
	require.NoError(t, publish(t.Context(), store, tea)) // it creates the files
	for _, n := range []int{10, 1000} {
		before := store.Stats().Syncs
		require.NoError(t, publish(t.Context(), store, slices.Repeat([]*message.Message{tea}, n)...))
		require.EqualValues(t, 1, store.Stats().Syncs-before, "%d messages", n)
		unsynced, _ := store.Backlog()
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
