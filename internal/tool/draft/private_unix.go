//go:build unix

package draft

import "syscall"

// mapPrivate maps a file so that writes stay in memory.
func mapPrivate(fd uintptr, size int) (view []byte, unmap func() error, err error) {
	view, err = syscall.Mmap(int(fd), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_NORESERVE)
	return view, func() error { return syscall.Munmap(view) }, err
}
