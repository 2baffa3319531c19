package fileinfo

import (
	"io"
	"syscall"
)

// ReadUncached fills b from the disk with O_DIRECT, past the page cache. It reports whether that has worked.
func ReadUncached(f io.ReaderAt, b []byte, at int64) bool {
	file, ok := f.(interface{ Fd() uintptr })
	if !ok || !setFlags(file.Fd(), syscall.O_DIRECT) {
		return false
	}
	defer setFlags(file.Fd(), 0)
	skip := int(at % Block)
	buf := AlignedBuffer(skip + len(b))
	n, _ := f.ReadAt(buf, at-int64(skip)) // the file may end inside the last page
	copy(b, buf[skip:])
	return n >= skip+len(b)
}

// BypassCache turns O_DIRECT on for an open file, and reports whether that has worked. See [Block].
func BypassCache(f io.WriterAt) bool {
	file, ok := f.(interface{ Fd() uintptr })
	return ok && setFlags(file.Fd(), syscall.O_DIRECT)
}

func setFlags(fd, flags uintptr) bool {
	_, _, errno := syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_SETFL, flags)
	return errno == 0
}
