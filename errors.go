package rocketstore

import (
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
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
	// ErrNotMended reports damage in a member of a group while another member may have a sound copy. The reader has not
	// passed the message. The error does not match ErrCorrupt.
	ErrNotMended = errors.New("damaged and not mended yet; read it again later")
	// ErrLocked reports that another writer has the directory.
	ErrLocked = mappedfile.ErrLocked
	// ErrMember reports that a directory cannot be written alone, because it belongs to a group.
	ErrMember = errors.New("the directory belongs to a member of a broker group (" + MemberFile +
		"): start it with its peers, or take it out of the group with `storectl members recover`")
	// ErrDiskFull matches the operating system's errors for a full disk, and [*DiskFullError].
	ErrDiskFull error = syscall.ENOSPC
)

// messageError is a failure that affects only one stored message. Background loops continue with the next message.
type messageError struct{ error }

// Unwrap returns the cause.
func (e messageError) Unwrap() error { return e.error }

// queueCreationError classifies a failure to create a message's queue. Only a full disk affects other messages too.
func queueCreationError(err error) error {
	if errors.Is(err, ErrDiskFull) {
		return err
	}
	return messageError{err}
}

// affectsOneMessage reports whether err affects only one message.
func affectsOneMessage(err error) bool {
	_, own := errors.AsType[messageError](err)
	return own || errors.Is(err, ErrMessageIllegal)
}
