package mappedfile_test

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// inPageTables reports whether the process has the byte at off mapped in.
func inPageTables(t *testing.T, q *mappedfile.Queue, off int64) bool {
	t.Helper()
	v, err := q.View(off, 1)
	require.NoError(t, err)
	defer v.Release()
	f, err := os.Open("/proc/self/pagemap")
	require.NoError(t, err)
	defer f.Close()
	var entry [8]byte
	_, err = f.ReadAt(entry[:], int64(uintptr(unsafe.Pointer(&v.Bytes()[0]))/uintptr(os.Getpagesize())*8))
	require.NoError(t, err)
	return binary.NativeEndian.Uint64(entry[:])>>63 == 1
}

func TestPagesFarBehindAHelpedWriterLeaveThePageTables(t *testing.T) {
	q, piece := open(t, openDir(t, t.TempDir()), "log", populated(12*mib, mib)), strings.Repeat("x", mib)
	for range 26 {
		put(t, q, piece)
	}
	q.Populate()
	for off, mapped := range map[int64]bool{0: false, 12*mib - 1: false, 16*mib - 1: false, 26*mib - 1: true} {
		require.Equal(t, mapped, inPageTables(t, q, off), "offset %d", off)
	}
	for off := int64(0); off < 26*mib; off += mib {
		require.Equal(t, mib, strings.Count(text(t, q, off, mib), "x"), "the bytes at %d are kept", off)
	}
}
