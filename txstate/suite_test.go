package txstate_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/tabletest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/txstate"
)

var suite = tabletest.Suite[*txstate.Table]{
	Layout:      layout,
	Noun:        "record",
	ErrNotFound: txstate.ErrNotFound,
	Damages: []tabletest.Damage{
		{Name: "negative offset", At: 0, Byte: 0x80},
		{Name: "no size", At: 11, Byte: 0},
		{Name: "no state", At: 23, Byte: 0},
		{Name: "unknown state", At: 23, Byte: 7},
	},
	Open: func(fsys mappedfile.FS, segmentSize int64, readOnly bool) (*txstate.Table, error) {
		return txstate.Open(fsys, txstate.Dir, &txstate.Options{SegmentSize: segmentSize, ReadOnly: readOnly})
	},
	Sample: func(n int64) []byte { return record(n).AppendTo(nil) },
	Offset: func(n int64) int64 { return record(n).CommitOffset },
	Append: func(table *txstate.Table, n int64) error { return table.Append(n, record(n)) },
	Get: func(table *txstate.Table, n int64) ([]byte, error) {
		r, err := table.Get(n)
		return r.AppendTo(nil), err
	},
	Change: func(table *txstate.Table, n int64) error {
		resolved, err := table.Update(n, record(n).CommitOffset, record(n).GroupHash, txstate.Committed)
		if err == nil && resolved {
			return errors.New("the record was already resolved")
		}
		return err
	},
	ChangesInPlace: true,
	EraseTail:      func(table *txstate.Table) error { return table.TruncateAfter(table.Next()) },
	RequireReads: func(tb testing.TB, table *txstate.Table, first, next int64) {
		tb.Helper()
		require.Equal(tb, next, table.Next())
		require.Len(tb, openNumbers(tb, table, 0), int(next-first))
		n, err := table.Len()
		require.NoError(tb, err)
		require.Equal(tb, int(next-first), n)
		_, ok, err := firstOpen(table)
		require.NoError(tb, err)
		require.Equal(tb, first < next, ok)
	},
}

var filled, reopen = suite.Filled, suite.Reopen

func TestRulesOfATable(t *testing.T) { suite.Run(t) }
