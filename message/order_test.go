package message_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/message"
)

func TestAnOrderKeyIsRocketMQsMessageGroup(t *testing.T) {
	m := &message.Message{QueueID: 3}
	for _, key := range []string{"customer-7", "a b", "\u00a0", "客户", strings.Repeat("k", 63)} {
		require.NoError(t, m.SetOrderKey(key))
		require.Equal(t, key, m.OrderKey())
		require.Equal(t, key, m.Property("__SHARDINGKEY"))
	}
	require.EqualValues(t, 3, m.QueueID)
	require.NoError(t, m.SetOrderKey(""))
	require.Empty(t, m.Properties)
}

func TestAnInvalidOrderKeyChangesNothing(t *testing.T) {
	m := new(message.Message)
	require.NoError(t, m.SetOrderKey("kept"))
	for _, key := range []string{"  ", "a\nb", "a\x02b", strings.Repeat("k", 64), strings.Repeat("客", 22)} {
		err := m.SetOrderKey(key)
		require.ErrorIs(t, err, message.ErrProperty)
		require.ErrorContains(t, err, "want 1 to 63 bytes of visible text")
		require.Equal(t, "kept", m.OrderKey())
	}
}
