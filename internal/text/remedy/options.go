package remedy

import (
	"errors"
	"fmt"
)

// ErrOptions matches the errors about a store's options: an invalid value, or one that contradicts a healthy store.
var ErrOptions = errors.New("wrong options")

// WrongOptions returns an error with the text of err that also matches [ErrOptions]. It returns nil for nil.
func WrongOptions(err error) error {
	if err == nil {
		return nil
	}
	return optionsError{err}
}

type optionsError struct{ error }

func (e optionsError) Unwrap() []error { return []error{ErrOptions, e.error} }

// ContradictionError reports an option that contradicts a file of a healthy store. It matches [ErrOptions]. The tools show it
// as a refusal of the store, with its file.
type ContradictionError struct {
	Option Option
	File   string // path inside the store directory, with forward slashes
	Offset int64  // bytes from the start of that file
	Err    error  // what the store has, and what to do
}

func (e *ContradictionError) Error() string {
	if e.Offset == 0 { // the whole file
		return fmt.Sprintf("%s: %v", e.File, e.Err)
	}
	return fmt.Sprintf("%s: offset %d: %v", e.File, e.Offset, e.Err)
}

// Unwrap lets errors.Is find both the class and the cause.
func (e *ContradictionError) Unwrap() []error { return []error{ErrOptions, e.Err} }
