package commitlog_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// The first AppendRaw of a copy moves the queue's start, and only then tells the readers.
func TestReaderWaitsWhileAnEmptyLogMovesItsStart(t *testing.T) {
	l, err := commitlog.Open(memfs.New(), &commitlog.Options{SegmentSize: 4096})
	require.NoError(t, err)
	defer l.Close()
	r := l.NewReader(0)
	defer r.Close()
	require.NoError(t, l.Queue().Begin(8192))
	rec, err := r.Next()
	require.NoError(t, err)
	require.Nil(t, rec)
}
