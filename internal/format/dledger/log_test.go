package dledger_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/format/dledger"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestLogEndsWhereDLedgerEndsItWithOrWithoutIndex(t *testing.T) {
	for _, name := range []string{"dledger-4.9.7", "dledger-cut-4.9.7", "dledger-killed-4.9.7", "dledger-mixed-4.9.7"} {
		mode := golden.LoadMode(t, name)
		dir := filepath.Join(golden.UnpackMode(t, name), dledger.FolderPrefix+mode.Config["dLegerSelfId"].(string))
		for wantReports := range 2 {
			l, err := dledger.Open(mappedfile.IOFS(os.DirFS(dir)), ".", "data")
			require.NoError(t, err)
			want := mode.Raw.DLedger
			require.Equal(t, []int64{want.EndIndex, want.WritePos, want.CommittedIndex, want.CommittedPos},
				[]int64{l.Last().Index, l.Last().End(), l.CommittedIndex, l.CommittedEnd}, name)
			reports := 0
			require.NoError(t, l.Verify(t.Context(), func(*mappedfile.CorruptError) { reports++ }))
			require.Equal(t, wantReports, reports, name)
			require.NoError(t, os.RemoveAll(filepath.Join(dir, "index")))
		}
	}
}

// segment returns one empty entry for each term. A negative term stands for a destroyed header.
func segment(terms ...int) []byte {
	b := make([]byte, 1024)
	for i, term := range terms {
		h := b[i*dledger.HeaderSize:]
		if term >= 0 {
			h[3], h[7], h[15], h[23] = 1, dledger.HeaderSize, byte(i), byte(term)
			binary.BigEndian.PutUint64(h[24:], uint64(i*dledger.HeaderSize))
		}
	}
	return b
}

func open(t *testing.T, data []byte) *dledger.Log {
	t.Helper()
	l, err := dledger.Open(mappedfile.IOFS(fstest.MapFS{"data/" + mappedfile.SegmentName(0): {Data: data}}), ".", "data")
	require.NoError(t, err)
	return l
}

func TestStaleEntriesEndTheLogButDamageDoesNot(t *testing.T) {
	require.EqualValues(t, -1, open(t, segment()).Last().Index)
	require.EqualValues(t, 1, open(t, segment(1, 2, 1, 1)).Last().Index)
	require.EqualValues(t, 1, open(t, segment(1, 2, -1, 1)).Last().Index)
	require.EqualValues(t, 3, open(t, segment(1, 2, -1, 2)).Last().Index)
}

func TestRefreshFindsAppendedEntries(t *testing.T) {
	data := segment(1)
	l := open(t, data)
	copy(data, segment(1, 1, 2, 1))
	require.NoError(t, l.Refresh())
	require.EqualValues(t, 2, l.Last().Index)
}

func FuzzOpen(f *testing.F) {
	f.Add(segment(1, 2, -1, 2))
	f.Fuzz(func(t *testing.T, data []byte) {
		l := open(t, data)
		require.LessOrEqual(t, l.Last().End(), int64(len(data)))
		require.NoError(t, l.Verify(t.Context(), func(*mappedfile.CorruptError) {}))
	})
}
