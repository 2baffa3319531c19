package osfs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// anchor is a descriptor of the store directory for system calls that os.Root lacks. It stays open, because syncfs
// reliably reports only the write errors that occurred since its descriptor was opened.
type anchor struct {
	dir    *os.File // nil if the system calls are not available
	device uint64
	syncs  bool // syncfs is as reliable as fsync on this file system
}

func openAnchor(root *os.Root) anchor {
	if !kernelAtLeast(5, 17) { // earlier kernels drop errors of syncfs
		return anchor{}
	}
	dir, err := root.Open(".")
	if err != nil {
		return anchor{}
	}
	a := anchor{dir: dir}
	if info, err := dir.Stat(); err == nil && honoursSyncfs(dir) {
		a.device, a.syncs = device(info), true
	}
	return a
}

// honoursSyncfs reports whether syncfs is known to cover the file system of f. FUSE and network file systems may ignore it.
func honoursSyncfs(f *os.File) bool {
	var system unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &system) != nil {
		return false
	}
	switch uint32(system.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.TMPFS_MAGIC:
		return true
	}
	return false
}

func kernelAtLeast(major, minor int) bool {
	var name unix.Utsname
	if unix.Uname(&name) != nil {
		return false
	}
	var haveMajor, haveMinor int
	if _, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &haveMajor, &haveMinor); err != nil {
		return false
	}
	return haveMajor > major || haveMajor == major && haveMinor >= minor
}

func (a anchor) close() {
	if a.dir != nil {
		_ = a.dir.Close() // nothing was written through it
	}
}

// open opens an existing file with one system call, where os.Root needs two for each folder of the path. It follows no
// links and cannot leave the directory. If it returns nil, the caller uses os.Root, which also explains a failure.
func (a anchor) open(name string, flag int) (f *os.File) {
	if a.dir == nil || flag&os.O_CREATE != 0 {
		return nil
	}
	conn, err := a.dir.SyscallConn()
	if err != nil {
		return nil
	}
	if flag&unix.O_DIRECTORY != 0 {
		flag &^= unix.O_NONBLOCK // opening a folder never blocks, and the flag makes package os try to poll it
	}
	how := unix.OpenHow{Flags: uint64(flag | unix.O_CLOEXEC | unix.O_LARGEFILE), Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS}
	_ = conn.Control(func(dir uintptr) { // fails only after close
		if fd, err := unix.Openat2(int(dir), name, &how); err == nil {
			f = os.NewFile(uintptr(fd), filepath.Join(a.dir.Name(), name))
		}
	})
	return f
}

// stat describes an existing file. Like open, it returns nil after any failure.
func (a anchor) stat(name string) os.FileInfo {
	f := a.open(name, unix.O_PATH)
	if f == nil {
		return nil
	}
	info, err := f.Stat()
	if errors.Join(err, f.Close()) != nil {
		return nil
	}
	return info
}

// OnDevice reports whether SyncDevice covers the files of a folder.
func (d *Dir) OnDevice(dir string) bool {
	if !d.anchor.syncs || d.readOnly {
		return false
	}
	info := d.anchor.stat(d.path(dir))
	return info != nil && device(info) == d.anchor.device
}

// SyncDevice syncs the file system of the store directory.
func (d *Dir) SyncDevice() error {
	if !d.anchor.syncs {
		return ErrNoSyncAll
	}
	if err := syncFileSystem(d.anchor.dir); err != nil {
		return err
	}
	return syncDir(d.anchor.dir) // without a journal, syncfs can leave metadata in the disk's cache
}
