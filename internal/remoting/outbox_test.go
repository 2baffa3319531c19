package remoting

import (
	"runtime"
	"sync/atomic"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
)

// With a pool in each outbox, closed connections would count as live, and raise the collector's next goal.
func TestOneCollectionFreesAClosedOutbox(t *testing.T) {
	o := newOutbox(1<<20, new(atomic.Int64), 0)
	_, err := o.put(t.Context(), &Command{Body: make([]byte, 2*keepBuffer)}, true, false)
	require.NoError(t, err)
	written, _ := o.drain()
	o.give(written)
	o.close(ErrClosed)
	closed := weak.Make(o)
	runtime.GC()
	require.Nil(t, closed.Value())
}

func TestAnEagerSenderDoesNotCopyTheBufferForEachFrame(t *testing.T) {
	const limit = 64 << 10
	o, moves := newOutbox(limit, new(atomic.Int64), 1<<30), 0
	for range eagerLimits - 1 {
		before := cap(o.buf)
		_, err := o.put(t.Context(), &Command{Body: make([]byte, limit)}, true, true)
		require.NoError(t, err)
		if cap(o.buf) != before {
			moves++
		}
	}
	require.LessOrEqual(t, moves, 6)
}
