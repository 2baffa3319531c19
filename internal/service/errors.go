package service

import (
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
)

// MessageError marks a failure that affects only one stored message. A service continues with the next message.
func MessageError(err error) error { return messageError{err} }

type messageError struct{ error }

// Unwrap returns the cause.
func (e messageError) Unwrap() error { return e.error }

// QueueError classifies a failure to create a message's queue. Only a full disk affects other messages too.
func QueueError(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return messageError{err}
}

// AffectsOneMessage reports whether err affects only one message.
func AffectsOneMessage(err error) bool {
	_, own := errors.AsType[messageError](err)
	return own || errors.Is(err, commitlog.ErrMessageIllegal)
}
