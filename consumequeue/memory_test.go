package consumequeue_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// answers returns what the reading methods say about a queue.
func answers(t *testing.T, q *consumequeue.Queue) []any {
	t.Helper()
	first, end := q.Bounds()
	units, raw := make([]consumequeue.Unit, end-first+3), make([]byte, (end-first)*consumequeue.UnitSize)
	n, err := q.Read(first, units)
	require.NoError(t, err)
	require.NoError(t, q.ReadRaw(first, raw))
	all := []any{first, end, units[:n], raw, q.MaxPhysical()}
	for at := first; at < end; at++ {
		u, err := q.Peek(at)
		require.NoError(t, err)
		from, err := q.MinFor(nth(at).PhysicalOffset)
		require.NoError(t, err)
		all = append(all, u, from)
	}
	return all
}

func TestAQueueInMemoryAnswersAsOneInFiles(t *testing.T) {
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		stored, kept := rng.Int64N(12), memfs.New()
		want := ensure(t, openTable(t, memfs.New(), nil), "T", 0)
		appendRange(t, want, 0, stored)
		appendRange(t, ensure(t, openTable(t, kept, nil), "T", 0), 0, stored)
		table := openTable(t, kept, &consumequeue.Options{SegmentSize: small, ReadOnly: true})
		for range 8 {
			first, end := want.Bounds()
			at, next := first+rng.Int64N(max(1, end-first)), end+rng.Int64N(3)
			change := func(q *consumequeue.Queue) error { return q.Append(next, nth(next)) }
			switch kind := rng.IntN(4); {
			case kind == 0 && at < end:
				change = func(q *consumequeue.Queue) error { return q.Set(at, consumequeue.Filler()) }
			case kind == 1:
				change = func(q *consumequeue.Queue) error { return q.TruncateAfter(at) }
			}
			require.NoError(t, change(want))
			require.NoError(t, table.InMemory(func() error { return change(ensure(t, table, "T", 0)) }))
			require.Equal(t, answers(t, want), answers(t, table.Lookup("T", 0)), "seed %d", seed)
		}
		require.ErrorIs(t, table.Lookup("T", 0).Append(100, nth(100)), mappedfile.ErrReadOnly)
		requireUnits(t, ensure(t, openTable(t, kept, nil), "T", 0), 0, stored)
	}
}
