package fileinfo

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

func lookUp(fd uintptr) string {
	name := new([unix.PathMax]byte)
	var pinned runtime.Pinner // the address travels as a number
	pinned.Pin(name)
	defer pinned.Unpin()
	if _, err := unix.FcntlInt(fd, unix.F_GETPATH, int(uintptr(unsafe.Pointer(name)))); err != nil {
		return ""
	}
	return unix.ByteSliceToString(name[:])
}
