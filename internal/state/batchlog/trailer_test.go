package batchlog_test

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/state/batchlog"
)

const storedTrailer = "\x01\xe8\x07" + "\x01\x01T\x01g\x03\x05\x00" + "\x01\x02id"

func TestHeadAndTrailerKeepTheirBytes(t *testing.T) {
	require.Equal(t, "\x01\x00\x00\x00\x03\x00\x00\x01\x02", string(batchlog.AppendHead(nil, 3, 258)))
	trailer := batchlog.Trailer{
		Window: 1000, Offsets: []batchlog.Offset{{Topic: "T", Group: "g", QueueID: 3, Offset: 5, Before: -1}}, IDs: []string{"id"},
	}
	require.Equal(t, storedTrailer, string(trailer.AppendTo(nil)))
	got, err := batchlog.DecodeTrailer([]byte(storedTrailer))
	require.NoError(t, err)
	require.Equal(t, trailer, got)
	for n := range len(storedTrailer) {
		_, err := batchlog.DecodeTrailer([]byte(storedTrailer[:n]))
		require.ErrorIs(t, err, batchlog.ErrTrailer)
	}
}

func FuzzDecodeTrailer(f *testing.F) {
	f.Add([]byte(storedTrailer))
	f.Add((&batchlog.Trailer{Offsets: []batchlog.Offset{{Offset: math.MaxInt64, Before: math.MaxInt64}}}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, body []byte) {
		trailer, err := batchlog.DecodeTrailer(body)
		if err != nil {
			require.ErrorIs(t, err, batchlog.ErrTrailer)
			return
		}
		again, err := batchlog.DecodeTrailer(trailer.AppendTo(nil))
		require.NoError(t, err)
		require.Equal(t, trailer, again)
	})
}
