package storetest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// A file that lost only trailing zeros leaves the fingerprint of a clean stop intact, but must be padded before the next put.
func TestShortFilesArePaddedAfterOurOwnCleanStop(t *testing.T) {
	for _, folder := range []string{derive.CommitLogDir, recovery.QueueDir + "/T/0"} {
		t.Run(folder, func(t *testing.T) {
			const size = 20 * 4096
			dir := golden.TempDir(t)
			put := func(want int64) {
				s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: size, QueueSegmentSize: size, IndexSlots: 10, IndexEntries: 50})
				require.NoError(t, err)
				result, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x")})
				require.NoError(t, errors.Join(err, s.Close(t.Context())))
				require.Equal(t, want, result.QueueOffset)
			}
			put(0)
			file := filepath.Join(dir, folder, mappedfile.SegmentName(0))
			require.NoError(t, os.Truncate(file, 5000))
			put(1)
			info, err := os.Stat(file)
			require.NoError(t, err)
			require.EqualValues(t, size, info.Size())
		})
	}
}
