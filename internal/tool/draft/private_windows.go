package draft

import (
	"syscall"
	"unsafe"
)

// mapPrivate maps a file so that writes stay in memory.
func mapPrivate(fd uintptr, size int) (view []byte, unmap func() error, err error) {
	section, err := syscall.CreateFileMapping(syscall.Handle(fd), nil, syscall.PAGE_WRITECOPY, 0, 0, nil)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = syscall.CloseHandle(section) }() // the view keeps it alive
	at, err := syscall.MapViewOfFile(section, syscall.FILE_MAP_COPY, 0, 0, uintptr(size))
	if err != nil {
		return nil, nil, err
	}
	return unsafe.Slice(*(**byte)(unsafe.Pointer(&at)), size), func() error { return syscall.UnmapViewOfFile(at) }, nil
}
