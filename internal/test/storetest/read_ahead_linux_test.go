//go:build amd64 || arm64

package storetest

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/largestore"
)

// Cached zeros in reserved blocks count as data, so each later search for a queue's end would read further.
func TestAShortQueueDoesNotFillThePageCacheWithZeros(t *testing.T) {
	const seekHole, dontNeed = 4, 4 // of lseek(2) and posix_fadvise(2)
	dir := t.TempDir()
	require.NoError(t, largestore.Generate(dir, largestore.Spec{Queues: 1, SegmentSize: 1 << 20, IndexSlots: 10, IndexEntries: 10}))
	require.NoError(t, open(t, dir, nil).Close(t.Context()))
	f, err := os.OpenFile(queueFile(dir, "Topic0/0", 0), os.O_RDWR, 0)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, syscall.Fallocate(int(f.Fd()), 0, 0, 1<<20))
	require.NoError(t, f.Sync())
	firstHole := func() int64 {
		at, err := f.Seek(0, seekHole)
		require.NoError(t, err)
		return at
	}
	for name, read := range map[string]func(*testing.T){
		"open": func(t *testing.T) {
			require.NoError(t, open(t, dir, &rocketstore.Options{ReadOnly: true}).Close(t.Context()))
		},
		"check": func(t *testing.T) {
			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			for _, err := range check.Run(t.Context(), d, check.Options{}) {
				require.NoError(t, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, errno := syscall.Syscall6(syscall.SYS_FADVISE64, f.Fd(), 0, 0, dontNeed, 0, 0)
			require.Zero(t, errno)
			before := firstHole()
			read(t)
			require.LessOrEqual(t, firstHole(), before)
		})
	}
}
