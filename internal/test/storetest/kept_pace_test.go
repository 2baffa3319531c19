package storetest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

func TestAPassThatRestsForPutsEndsAndKeepsAll(t *testing.T) {
	t.Parallel()
	const messages, size = 10, 1 << 20 // more than a copy takes without a rest
	s, err := rocketstore.Open(golden.TempDir(t), &rocketstore.Options{SegmentSize: 16 << 20, Sync: rocketstore.SyncInterval, NoIndex: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	put := func(ctx context.Context, topic string, size int) error {
		_, err := s.Put(ctx, &message.Message{Topic: topic, Body: make([]byte, size)})
		return err
	}
	for range messages {
		require.NoError(t, put(t.Context(), "Audit", size))
	}
	for range 7 * messages {
		require.NoError(t, put(t.Context(), "Clicks", size))
	}

	var writer sync.WaitGroup
	defer writer.Wait()
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		for writing.Err() == nil && put(writing, "Orders", 1) == nil {
			time.Sleep(time.Millisecond)
		}
	})
	require.NoError(t, s.DeleteTopic(t.Context(), "Clicks"))
	done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{})
	require.NoError(t, err)
	require.Greater(t, done.LogStart, int64(messages*size))
	for at := range int64(messages) {
		r, err := s.Message(t.Context(), "Audit", 0, at)
		require.NoError(t, err)
		require.Len(t, r.Body, size)
	}
}
