package consumequeue_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// The queue has the units 0 to 2 in its first file. The second file is gone, and a power cut has left the third one empty.
func TestAnEmptyLastFileAfterAGapIsRepaired(t *testing.T) {
	const dir, fileSize = "consumequeue/T/0/", 3 * consumequeue.UnitSize
	unit := func(at int64) consumequeue.Unit { return consumequeue.Unit{PhysicalOffset: 100 * at, Size: 100} }
	for want, change := range map[int64]func(*consumequeue.Queue) error{
		3: func(q *consumequeue.Queue) error { return q.TruncateAfter(3) },
		7: func(q *consumequeue.Queue) error { return q.Append(6, unit(6)) },
	} {
		fsys := memfs.New()
		require.NoError(t, fsys.MkdirAll(dir[:len(dir)-1], 0o750))
		require.NoError(t, fsys.WriteFile(dir+mappedfile.SegmentName(0), unit(2).AppendTo(unit(1).AppendTo(unit(0).AppendTo(nil)))))
		require.NoError(t, fsys.WriteFile(dir+mappedfile.SegmentName(2*fileSize), nil))
		table, err := consumequeue.OpenTable(fsys, "consumequeue", &consumequeue.Options{SegmentSize: fileSize})
		require.NoError(t, err)
		q := table.Lookup("T", 0)
		require.NoError(t, q.SetMax(6))

		require.NoError(t, change(q))
		_, end := q.Bounds()
		require.Equal(t, want, end)
		last, err := q.Get(end - 1)
		require.NoError(t, err)
		require.Equal(t, unit(end-1), last)
		require.NoError(t, table.Close())
	}
}
