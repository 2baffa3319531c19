package osfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate reserves blocks with fallocate, or by writing if the file system lacks it. A full XFS refuses even the blocks that a
// file has, so that refusal is checked.
func (f *File) allocate(off, n int64) error {
	from, to := off, off+n
	if pageSize > smallPage { // a write through a mapping needs the blocks of its whole page
		size, err := f.Size()
		if err != nil {
			return err
		}
		from, to = wholePages(off, n, max(size, to))
	}
	err := retry(func() error { return unix.Fallocate(int(f.Fd()), 0, from, to-from) })
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS) {
		return f.allocateByWriting(off, n)
	}
	diskFull := errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)
	if diskFull && ownsBlocks(f.File, off, n) {
		return nil
	}
	return err
}

func fileSystemUsage(f *os.File) (Usage, error) {
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Fstatfs(int(f.Fd()), &st) }); err != nil {
		return Usage{}, &os.PathError{Op: "fstatfs", Path: f.Name(), Err: err}
	}
	return usageOfBlocks(int64(st.Frsize), st.Blocks, st.Bfree, st.Bavail), nil //nolint:unconvert // its width depends on the architecture
}

// CopiesOnWrite reports whether the file is on btrfs, ZFS or bcachefs.
func (f *File) CopiesOnWrite() bool {
	const zfsMagic = 0x2fc12fc1
	var st unix.Statfs_t
	if err := retry(func() error { return unix.Fstatfs(int(f.Fd()), &st) }); err != nil {
		return false
	}
	kind := uint32(st.Type)
	return kind == unix.BTRFS_SUPER_MAGIC || kind == zfsMagic || kind == unix.BCACHEFS_SUPER_MAGIC
}
