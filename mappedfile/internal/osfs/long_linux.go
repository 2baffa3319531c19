package osfs

import (
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/internal/sys/longcall"
)

// longRange is the length in bytes from which work on the pages of a mapping counts as a long call.
const longRange = 1 << 20

func msyncOnce(b []byte) error {
	if len(b) >= longRange {
		return longcall.Msync(b, unix.MS_SYNC)
	}
	return unix.Msync(b, unix.MS_SYNC)
}

func madviseOnce(b []byte, advice int) error {
	worksOnPages := advice == unix.MADV_POPULATE_READ || advice == unix.MADV_POPULATE_WRITE || advice == unix.MADV_DONTNEED
	if worksOnPages && len(b) >= longRange {
		return longcall.Madvise(b, advice)
	}
	return unix.Madvise(b, advice)
}
