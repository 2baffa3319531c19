package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPublishSucceedsDuringAStop(t *testing.T) {
	store, err := open(t.Context(), t.TempDir())
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	require.NoError(t, publish(ctx, store, newMessage("orders", nil, "tea")))
	require.NoError(t, store.Close(ctx))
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
