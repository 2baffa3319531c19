package osfs

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// extentMap is Linux's struct fiemap with room for some extents.
type extentMap struct {
	start, length           uint64
	flags, mapped, count, _ uint32
	extents                 [32]struct {
		logical, physical, length uint64
		_                         [2]uint64
		flags                     uint32
		_                         [3]uint32
	}
}

const (
	ioctlExtentMap = 0xC020660B // FS_IOC_FIEMAP
	extentShared   = 0x2000
)

// ownsBlocks reports whether a range lies inside a file and has blocks that no other file shares. It reports false if the file
// system does not say.
func ownsBlocks(f *os.File, off, n int64) bool {
	if info, err := f.Stat(); err != nil || info.Size() < off+n {
		return false
	}
	for at, end := uint64(off), uint64(off+n); at < end; {
		m := extentMap{start: at, length: end - at}
		m.count = uint32(len(m.extents))
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctlExtentMap, uintptr(unsafe.Pointer(&m))) //nolint:gosec // x/sys lacks this call
		if errno != 0 || m.mapped == 0 {
			return false
		}
		for _, e := range m.extents[:min(m.mapped, m.count)] {
			if e.logical > at || e.logical+e.length <= at || e.flags&extentShared != 0 {
				return false
			}
			at = e.logical + e.length
		}
	}
	return true
}
