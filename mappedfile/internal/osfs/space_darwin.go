package osfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// allocate reserves blocks. F_PREALLOCATE can only add them at the end of a file, so holes are filled by writing.
func (f *File) allocate(off, n int64) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if more := off + n - info.Size(); more > 0 && off <= info.Size() && fileinfo.Blocks(info) >= info.Size() {
		request := unix.Fstore_t{Flags: unix.F_ALLOCATEALL, Posmode: unix.F_PEOFPOSMODE, Length: more}
		err := retry(func() error { return unix.FcntlFstore(f.Fd(), unix.F_PREALLOCATE, &request) })
		if err == nil {
			err = f.File.Truncate(off + n)
		}
		reserved := err == nil && f.hasBlocksFor(off+n)
		if reserved || errors.Is(err, unix.ENOSPC) {
			return err
		}
	}
	return f.allocateByWriting(off, n)
}

func (f *File) hasBlocksFor(size int64) bool {
	info, err := f.Stat()
	return err == nil && fileinfo.Blocks(info) >= size
}

func fileSystemUsage(f *os.File) (Usage, error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Fstatfs(int(f.Fd()), &st) }); err != nil {
		return Usage{}, &os.PathError{Op: "fstatfs", Path: f.Name(), Err: err}
	}
	return usageOfBlocks(int64(st.Bsize), st.Blocks, st.Bfree, st.Bavail), nil
}

// CopiesOnWrite reports whether the file is on APFS or ZFS.
func (f *File) CopiesOnWrite() bool {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Fstatfs(int(f.Fd()), &st) }); err != nil {
		return false
	}
	kind := unix.ByteSliceToString(st.Fstypename[:])
	return kind == "apfs" || kind == "zfs"
}
