package rocketstore

import (
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// ErrClosed is returned by a closed store.
var ErrClosed = mappedfile.ErrClosed

// Errors to test for with errors.Is.
var (
	// ErrMessageIllegal matches the error for a message that cannot be stored.
	ErrMessageIllegal = commitlog.ErrMessageIllegal
	// ErrSyncTimeout reports that a message is stored, but its sync did not finish in time.
	ErrSyncTimeout = commitlog.ErrSyncTimeout
	// ErrCorrupt matches every error about damaged bytes on disk.
	ErrCorrupt = mappedfile.ErrCorrupt
	// ErrOptions matches the error for an invalid option, and for one that contradicts a healthy store, such as another
	// SegmentSize. The error does not match ErrCorrupt.
	ErrOptions = remedy.ErrOptions
	// ErrNotMended reports damage in a member of a group while another member may have a sound copy. The reader has not
	// passed the message. The error does not match ErrCorrupt.
	ErrNotMended = reader.ErrNotMended
	// ErrLocked reports that another writer has the directory. [Options].LockWait makes Open wait for it.
	ErrLocked = mappedfile.ErrLocked
	// ErrMember reports that a directory cannot be written alone, because it belongs to a group.
	ErrMember = assembly.ErrMember
	// ErrTruncated ends a loop over records that [Store.Truncate] may have removed.
	ErrTruncated = assembly.ErrTruncated
	// ErrDiskFull matches the operating system's errors for a full disk, and the refusals of [Retention].
	ErrDiskFull error = syscall.ENOSPC
)

// ErrNotFound reports that the requested message, queue, job or group does not exist.
var ErrNotFound = reader.ErrNotFound
