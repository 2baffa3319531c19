package mappedfile

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// Errors that callers branch on.
var (
	// ErrCorrupt is the class of every [CorruptError].
	ErrCorrupt = errors.New("corrupt")
	// ErrClosed is returned for any use after Close.
	ErrClosed = errors.New("closed")
	// ErrLocked means that another writer holds the store directory.
	ErrLocked = osfs.ErrLocked
	// ErrReadOnly is returned for a write in read-only mode.
	ErrReadOnly = osfs.ErrReadOnly
	// ErrOutOfRange means that the queue does not contain the offset.
	ErrOutOfRange = errors.New("offset out of range")
	// ErrSegmentFull means that the bytes do not fit in the last segment. Nothing was written.
	ErrSegmentFull = errors.New("segment full")
	// ErrFault means that an access to mapped memory failed: the file was truncated, or the device failed.
	ErrFault = errors.New("fault in mapped memory")
)

// CorruptError reports invalid bytes on disk, with their position and the reason.
type CorruptError struct {
	File   string // path inside the store directory, with forward slashes
	Offset int64  // bytes from the start of that file
	Err    error  // the reason; never nil
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s: offset %d: %v", e.File, e.Offset, e.Err)
}

// Unwrap lets errors.Is find both the class and the cause.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }
