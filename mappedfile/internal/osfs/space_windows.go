package osfs

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// allocate reserves blocks. The allocation size of a file says nothing about its holes, so these are filled by writing.
func (f *File) allocate(off, n int64) error {
	info, err := standardInfoOf(f.File)
	if err != nil {
		return err
	}
	if end := off + n; end > info.size && off <= info.size && info.allocated >= info.size {
		err := windows.SetFileInformationByHandle(windows.Handle(f.Fd()), windows.FileAllocationInfo,
			(*byte)(unsafe.Pointer(&end)), uint32(unsafe.Sizeof(end)))
		if err == nil {
			err = f.File.Truncate(end)
		}
		if err == nil {
			info, err = standardInfoOf(f.File)
		}
		reserved := err == nil && info.allocated >= end
		if reserved || errors.Is(volume.Portable(err), syscall.ENOSPC) {
			return err
		}
	}
	return f.allocateByWriting(off, n)
}

// fileSystemUsage reports the user's quota if there is one, and otherwise the volume.
func fileSystemUsage(f *os.File) (Usage, error) {
	dir, err := folderOf(f)
	var available, total uint64
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(dir, &available, &total, nil)
	}
	if err != nil {
		return Usage{}, &os.PathError{Op: "GetDiskFreeSpaceEx", Path: f.Name(), Err: err}
	}
	return usageOfBlocks(1, total, available, available), nil
}

// folderOf returns the path of an open folder, or of the folder of an open file. It asks the system, because the working directory may
// have changed. Some drivers cannot answer that.
func folderOf(f *os.File) (*uint16, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	name := f.Name()
	var buf [1024]uint16
	if n, err := windows.GetFinalPathNameByHandle(windows.Handle(f.Fd()), &buf[0], uint32(len(buf)), 0); err == nil && int(n) < len(buf) {
		name = windows.UTF16ToString(buf[:n])
	}
	if info.IsDir() {
		name = filepath.Join(name, "file")
	}
	dir, _ := filepath.Split(name) // the path of a network share must end with a backslash
	return windows.UTF16PtrFromString(cmp.Or(dir, "."))
}
