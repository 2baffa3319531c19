package change

import (
	"fmt"
	"strings"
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

// TopicError is the error for a change that the limit of one topic refuses.
type TopicError struct {
	Topic  string
	Limit  int64    // bytes
	Groups []string // that keep its messages
	Size   int64    // bytes of the change, if that alone exceeds the limit
}

func (e *TopicError) Error() string {
	if e.Size > 0 {
		return fmt.Sprintf("a write of %d bytes is too large for topic %s, whose MaxBytes is %d", e.Size, e.Topic, e.Limit)
	}
	return fmt.Sprintf("puts to topic %s are refused, because it has reached its MaxBytes of %d with messages that a group has not finished (%s): "+
		"let it catch up, raise the limit, or delete the group if it is gone", e.Topic, e.Limit, strings.Join(e.Groups, ", "))
}

// Unwrap makes the error match that of a full disk.
func (e *TopicError) Unwrap() error {
	if e.Size > 0 {
		return ErrNeverFits
	}
	return syscall.ENOSPC
}
