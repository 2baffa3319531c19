package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func Example() {
	main()
	// Output:
	// refused: tea: constraint failed: UNIQUE constraint failed: orders.id (1555)
	// message: coffee
	// message: cake
}

func TestAfterACrashOnlyRowsHaveMessages(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	s, err := openShop(ctx, dir)
	require.NoError(t, err)
	require.NoError(t, s.order(ctx, 1, "finished"))
	_, err = s.prepare(ctx, "crash before the row")
	require.NoError(t, err)
	prepared, err := s.prepare(ctx, "crash after the row")
	require.NoError(t, err)
	require.NoError(t, s.insert(ctx, 2, "crash after the row", prepared.PhysicalOffset))

	for range 2 { // the second crash must not repeat a message
		require.NoError(t, s.store.Abandon())
		require.NoError(t, s.db.Close())
		s, err = openShop(ctx, dir)
		require.NoError(t, err)
		var bodies []string
		for record, err := range s.store.Messages(topic, 0, 0) {
			require.NoError(t, err)
			bodies = append(bodies, string(record.Body))
		}
		require.Equal(t, []string{"finished", "crash after the row"}, bodies)
	}
	require.NoError(t, s.close(ctx))
}
