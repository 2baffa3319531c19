package fileinfo

import (
	"io"
	"syscall"
	"unsafe"
)

// ReadUncached fills b from the disk with O_DIRECT, past the page cache. It reports whether that has worked.
func ReadUncached(f io.ReaderAt, b []byte, at int64) bool {
	file, ok := f.(interface{ Fd() uintptr })
	if !ok || !setFlags(file.Fd(), syscall.O_DIRECT) {
		return false
	}
	defer setFlags(file.Fd(), 0)
	const page = 4096 // position, length and memory must be aligned
	skip := int(at % page)
	size := (skip + len(b) + page - 1) / page * page
	buf := make([]byte, size+page)
	buf = buf[page-uintptr(unsafe.Pointer(&buf[0]))%page:][:size]
	n, _ := f.ReadAt(buf, at-int64(skip)) // the file may end inside the last page
	copy(b, buf[skip:])
	return n >= skip+len(b)
}

func setFlags(fd, flags uintptr) bool {
	_, _, errno := syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETFL, flags)
	return errno == 0
}
