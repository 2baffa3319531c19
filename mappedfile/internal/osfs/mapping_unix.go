//go:build unix

package osfs

import (
	"errors"
	"os"

	"github.com/edsrzf/mmap-go"
	"golang.org/x/sys/unix"
)

func mapFile(f *os.File, size int, writable bool) ([]byte, error) {
	prot := mmap.RDONLY
	if writable {
		prot = mmap.RDWR
	}
	return mmap.MapRegion(f, size, prot, 0, 0)
}

func unmap(b mmap.MMap) error { return b.Unmap() }

func msync(b []byte) error { return retry(func() error { return msyncOnce(b) }) }

// retry calls f again while a signal interrupts it.
func retry(f func() error) error {
	for {
		if err := f(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
