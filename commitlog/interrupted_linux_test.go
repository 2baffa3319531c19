package commitlog_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// blindFS cannot read files, so nothing tidies up after a failed append, as after a kill.
type blindFS struct{ mappedfile.FS }

type blindFile struct{ mappedfile.File }

func (f blindFS) OpenFile(name string, flag int, perm os.FileMode) (mappedfile.File, error) {
	file, err := f.FS.OpenFile(name, flag, perm)
	return blindFile{file}, err
}

func (blindFile) ReadAt([]byte, int64) (int, error) { return 0, errors.New("killed") }

// Whole records after a zero header would look like damage, and recovery would refuse the store.
func TestAnInterruptedCopyOfManyRecordsLeavesTheFirstOnes(t *testing.T) {
	const border = 64 << 10
	r := commitlog.Record{Magic: commitlog.MagicV1, Topic: []byte("T"), Body: bytes.Repeat([]byte("x"), 900)}
	size := r.EncodedSize()
	records := bytes.Repeat(r.AppendTo(nil), 100)
	for _, cut := range []int{size, size + 2, size + 500} {
		dir := t.TempDir()
		fsys, err := mappedfile.OpenDir(dir, nil)
		require.NoError(t, err)
		l, err := commitlog.Open(blindFS{fsys}, &commitlog.Options{SegmentSize: 2 * border, NoAhead: true})
		require.NoError(t, err)
		require.NoError(t, l.AppendRaw(t.Context(), 0, records[:cut], false))
		name := filepath.Join(dir, "commitlog", mappedfile.SegmentName(0))
		require.NoError(t, os.Truncate(name, border))
		require.ErrorIs(t, l.AppendRaw(t.Context(), int64(cut), records[cut:], false), mappedfile.ErrFault)
		left, err := os.ReadFile(name)
		require.NoError(t, errors.Join(err, l.Abandon()))
		whole := border / size * size
		require.True(t, bytes.HasPrefix(left, records[:whole]), "cut at %d", cut)
		require.Equal(t, make([]byte, commitlog.BlankSize), left[whole:][:commitlog.BlankSize])
	}
}
