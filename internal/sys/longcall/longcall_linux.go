package longcall

import (
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Madvise is madvise(2) for mapped bytes.
func Madvise(b []byte, advice int) error {
	_, err := call(unix.SYS_MADVISE, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), uintptr(advice), 0)
	return err
}

// Msync is msync(2) for mapped bytes.
func Msync(b []byte, flags int) error {
	_, err := call(unix.SYS_MSYNC, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), uintptr(flags), 0)
	return err
}

// offsets saves Sendfile an allocation. What the kernel gets a pointer to must be on the heap, because a stack can move.
var offsets = sync.Pool{New: func() any { return new(int64) }}

// Sendfile is sendfile(2) for n bytes at off. It returns how many it has sent.
func Sendfile(to, from int, off int64, n int) (int, error) {
	at := offsets.Get().(*int64)
	defer offsets.Put(at)
	*at = off
	return call(unix.SYS_SENDFILE, uintptr(to), uintptr(from), uintptr(unsafe.Pointer(at)), uintptr(n))
}

//go:uintptrescapes
func call(trap, a1, a2, a3, a4 uintptr) (int, error) {
	result, errno := callWithoutPlace(trap, a1, a2, a3, a4)
	if errno != 0 {
		return 0, errno
	}
	return int(result), nil
}

// callWithoutPlace must neither grow the stack nor call the race detector between its first step and its last.
//
//go:nosplit
//go:norace
//go:noinline
func callWithoutPlace(trap, a1, a2, a3, a4 uintptr) (uintptr, syscall.Errno) {
	entersyscallblock()
	result, _, errno := syscall.RawSyscall6(trap, a1, a2, a3, a4, 0, 0)
	exitsyscall()
	return result, errno
}

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
