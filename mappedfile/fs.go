package mappedfile

import (
	"io"
	"io/fs"
)

// FS is the file layer of one store directory. Names are slash-separated and relative, and must stay inside the directory.
// Errors match those of io/fs, such as fs.ErrNotExist. An FS is safe for concurrent use.
//
// [OpenDir] uses the operating system, memfs keeps files on the heap, and crashfs simulates power cuts.
type FS interface {
	// OpenFile opens name with the flags of package os (os.O_RDONLY, os.O_RDWR, os.O_CREATE, os.O_EXCL).
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	// MkdirAll creates a directory and any missing parents.
	MkdirAll(name string, perm fs.FileMode) error
	// Rename atomically moves oldname to newname, replacing an existing file.
	Rename(oldname, newname string) error
	// Remove deletes one file or empty directory.
	Remove(name string) error
	// ReadDir lists a directory, sorted by name. "." is the store directory itself.
	ReadDir(name string) ([]fs.DirEntry, error)
	// SyncDir makes creations, renames and removals in a directory durable.
	SyncDir(name string) error
	// Lock locks byte 0 of a file exclusively, creating the file if needed. It does not wait: if any process, including
	// this one, holds the lock, it returns [ErrLocked]. Close the result to unlock. On Linux the lock is F_OFD_SETLK,
	// which conflicts with the record lock of RocketMQ 4.x. There, the file "lock" also locks the log's directories.
	Lock(name string) (io.Closer, error)
}

// File is one open file of an [FS].
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Name returns the name that the file was opened with.
	Name() string
	// Size returns the length in bytes.
	Size() (int64, error)
	// Allocate reserves blocks for n bytes at off, so that later writes cannot run out of space. It keeps the content and
	// extends the file if needed. On a full disk the error matches syscall.ENOSPC.
	Allocate(off, n int64) error
	// Truncate sets the length. Added bytes are zero, even if they held data before. Removed bytes must not be mapped.
	Truncate(size int64) error
	// Sync makes content and length durable (fdatasync or better), but not the directory entry.
	Sync() error
	// Map maps the first size bytes. The file must be at least that long while it is mapped.
	Map(size int64, access Access) (Mapping, error)
}

// Mapping is a file's bytes in memory. Writes through the mapping and through the file are visible to each other.
type Mapping interface {
	// Bytes returns the mapped memory, which is valid until Unmap.
	Bytes() []byte
	// SyncRange makes n bytes at off durable. The range is widened to whole pages.
	SyncRange(off, n int) error
	// Advise tells the kernel how n bytes at off will be used. Unsupported advice is ignored.
	Advise(off, n int, a Advice) error
	// Unmap ends the mapping. It does not sync. A second call does nothing.
	Unmap() error
}

// Access is the protection of a mapping.
type Access int

// The kinds of access.
const (
	ReadOnly Access = iota
	ReadWrite
)

// Advice is a hint for [Mapping.Advise].
type Advice int

// The hints, modelled on madvise(2).
const (
	Normal Advice = iota
	Random
	WillNeed
	DontNeed
	// Populate faults the pages in for writing ahead of use (MADV_POPULATE_WRITE).
	Populate
)

// PageSize is the unit of RocketMQ's flush thresholds, regardless of the machine's page size.
const PageSize = 4096
