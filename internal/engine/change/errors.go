package change

import (
	"fmt"
	"syscall"
)

// ErrLimit is part of the error for a change that a limit of retention refuses.
var ErrLimit error = limitError{}

// limitError matches the error of a full disk. Its text does not blame the device, which may have plenty of room.
type limitError struct{}

func (limitError) Error() string { return "the store has reached its limit" }
func (limitError) Unwrap() error { return syscall.ENOSPC }

// ErrNeverFits is part of the error for a change that is too large for that limit.
var ErrNeverFits = fmt.Errorf("%w for one write", ErrLimit)

// RoomError is the error of an urgent change that would have to wait for deletion. Its writer lets go of what it holds, waits for
// room, and tries again.
type RoomError struct {
	Size     int64 // bytes
	Replaces bool  // as in the change
}

func (e *RoomError) Error() string { return fmt.Sprintf("%d bytes must wait for room", e.Size) }

// Unwrap makes the error match that of a full disk.
func (e *RoomError) Unwrap() error { return syscall.ENOSPC }
