package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replica"
)

func TestALateCopyOfABrokerHasTheOldKeys(t *testing.T) {
	b := startHAMaster(t, "compactionMappedFileSize=4600\ncompactionCqMappedFileSize=460")
	require.NoError(t, b.Store().SetCompacted("K"))
	keyed := &message.Message{Topic: "K", Body: []byte("old"), Properties: "KEYS\x01a\x02"}
	large := &message.Message{Topic: "T", Body: make([]byte, 40_000)}
	for _, m := range []*message.Message{keyed, large, large, large} {
		_, err := b.Store().Put(t.Context(), m)
		require.NoError(t, err)
	}
	_, end := b.Store().Bounds()
	require.NoError(t, b.Store().WaitDispatched(t.Context(), end))
	gone, err := b.Store().Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(t, err)
	require.Positive(t, gone.LogStart)

	c := &replica.Copy{Master: b.Addr(), Dir: t.TempDir(), UntilCaughtUp: true}
	require.NoError(t, c.Run(t.Context()))
	s, err := rocketstore.Open(c.Dir, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	require.Empty(t, s.Report().Warnings)
	r, _, err := s.Last(t.Context(), "K", 0, "a")
	require.NoError(t, err)
	require.Equal(t, "old", string(r.Body))
	next, err := s.Put(t.Context(), keyed)
	require.NoError(t, err)
	require.EqualValues(t, 1, next.QueueOffset)
}
