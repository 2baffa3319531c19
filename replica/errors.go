package replica

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
)

var (
	// ErrBehind means that the master has deleted the part of its log that the copy needs next.
	ErrBehind = errors.New("the copy is too far behind")
	// ErrCredentials means that the copy and the HA port do not have matching credentials; see [Copy].Protection.
	ErrCredentials = protect.ErrCredentials
	// ErrInvalid means that the peer sent a damaged record or broke the protocol. The invalid bytes are not stored.
	ErrInvalid = errors.New("invalid data from the peer")
	// ErrUnsupported means that the broker's mode or settings do not allow a follower.
	ErrUnsupported = errors.New("cannot follow this broker")
)

// DivergedError means that the copy has records that the master lacks. The master lost its tail, or it is another
// broker. The copy's log is unchanged.
type DivergedError struct {
	// Common is the last record that both have, or nil if the compared range has none.
	Common *commitlog.Record
	end    int64 // physical offset at which the copy's log ends
}

func (e *DivergedError) Error() string {
	r := e.Common
	if r == nil {
		return "the copy differs from the master, and no common record was found"
	}
	return fmt.Sprintf("the copy differs from the master: the last common record is at %d (topic %s, queue %d, queue offset %d), "+
		"and the copy has %d bytes after it", r.PhysicalOffset, r.Topic, r.QueueID, r.QueueOffset, e.end-r.PhysicalOffset-int64(r.Size))
}

// linkError is a failure that a new connection may cure.
type linkError struct{ error }

func (e linkError) Unwrap() error { return e.error }

func asLinkError(err error) error {
	if err == nil {
		return nil
	}
	return linkError{err}
}

func behind(offset, masterStart int64) error {
	return fmt.Errorf("%w: it is at offset %d, but the master's log now begins at %d", ErrBehind, offset, masterStart)
}
