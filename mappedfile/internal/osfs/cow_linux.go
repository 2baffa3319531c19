package osfs

import "golang.org/x/sys/unix"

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
