package pagecache

import (
	"os"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/internal/sys/longcall"
)

const supported = true

// resident returns a bit for each page of b that is cached and completely read. b has at most wordPages pages.
func resident(b []byte) (mask uint32) {
	var cached [wordPages]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), uintptr(unsafe.Pointer(&cached)))
	if errno != 0 {
		return allPages
	}
	for i, c := range cached {
		mask |= uint32(c&1) << i
	}
	return mask
}

// cachedPages counts the pages in n bytes of a file that are cached or being read. It is far quicker than resident, and
// returns -1 before Linux 6.5.
func cachedPages(fd uintptr, off, n int) int {
	var stat unix.Cachestat_t
	if unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0) != nil {
		return -1
	}
	return int(stat.Cache)
}

// hidesCache reports whether the kernel calls every page of a file cached, even one far past its end. It does so to a
// user who may not write to the file.
func hidesCache(fd uintptr) bool {
	b, err := unix.Mmap(int(fd), 1<<40, 1, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(b) }()
	return resident(b) != 0
}

// readInOrder doubles the kernel's read-ahead for a file.
func readInOrder(fd uintptr) { _ = unix.Fadvise(int(fd), 0, 0, unix.FADV_SEQUENTIAL) }

func willNeed(b []byte) { _ = unix.Madvise(b, unix.MADV_WILLNEED) }

// dontNeed drops b, which maps a file at off, from the page tables and then from the cache.
func dontNeed(b []byte, fd uintptr, off int64) {
	_ = unix.Madvise(b, unix.MADV_DONTNEED)
	_ = unix.Fadvise(int(fd), off, int64(len(b)), unix.FADV_DONTNEED)
}

// nullDevice returns a descriptor that stays open, or -1.
var nullDevice = sync.OnceValue(func() int {
	if info, err := os.Stat(os.DevNull); err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return -1
	}
	fd, _ := unix.Open(os.DevNull, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	return fd
})

// discard reads n bytes of a file into the cache and nowhere else, and reports whether it could.
func discard(fd uintptr, off int64, n int, waitsForDisk bool) bool {
	var sent int
	if waitsForDisk {
		sent, _ = longcall.Sendfile(nullDevice(), int(fd), off, n)
	} else {
		sent, _ = unix.Sendfile(nullDevice(), int(fd), &off, n)
	}
	return sent == n
}
