package core

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The values are those of Guava's consistentHash, which the proxy calls.
func TestAMessageGroupGetsTheProxysQueue(t *testing.T) {
	for key, want := range map[string][2]int32{"a": {0, 346}, "order-1": {3, 489}, "order-123456789": {6, 998}, "订单": {7, 50}, "group1": {3, 640}} {
		require.Equal(t, want, [2]int32{shardOf(key, 8), shardOf(key, 1000)}, key)
	}
}
