package redolog_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/tabletest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
)

var suite = tabletest.Suite[*redolog.Log]{
	Layout:      layout,
	Noun:        "unit",
	ErrNotFound: mappedfile.ErrOutOfRange,
	Damages: []tabletest.Damage{
		{Name: "negative offset", At: 0, Byte: 0x80},
		{Name: "negative size", At: 8, Byte: 0xFF},
		{Name: "no size", At: 11, Byte: 0},
		{Name: "wrong tags code", At: 12, Byte: 0x80},
	},
	Open: func(fsys mappedfile.FS, segmentSize int64, readOnly bool) (*redolog.Log, error) {
		return redolog.Open(fsys, redolog.Dir, &redolog.Options{SegmentSize: segmentSize, ReadOnly: readOnly})
	},
	Sample: func(n int64) []byte { return unit(n).AppendTo(nil) },
	Offset: func(n int64) int64 { return unit(n).PhysicalOffset },
	Append: func(log *redolog.Log, n int64) error {
		appended, err := log.Append(unit(n))
		if err == nil && !appended {
			return errors.New("the unit was skipped")
		}
		return err
	},
	Get: func(log *redolog.Log, n int64) ([]byte, error) {
		u, err := log.Get(n)
		return u.AppendTo(nil), err
	},
	Change:    func(log *redolog.Log, n int64) error { return truncateFrom(log, unit(n).PhysicalOffset) },
	EraseTail: func(log *redolog.Log) error { return truncateFrom(log, 1<<40) },
	RequireReads: func(tb testing.TB, log *redolog.Log, first, next int64) {
		tb.Helper()
		for _, from := range []int64{0, (first + next + 1) / 2, next} {
			require.Equal(tb, span(max(from, first), next), indexes(tb, log, from))
		}
		last, ok := log.Last()
		require.Equal(tb, first < next, ok)
		if ok {
			require.Equal(tb, unit(next-1), last)
		}
	},
}

var filled, reopen = suite.Filled, suite.Reopen

func TestRulesOfATable(t *testing.T) { suite.Run(t) }

func truncateFrom(log *redolog.Log, physicalOffset int64) error {
	_, err := log.TruncateFrom(physicalOffset)
	return err
}
