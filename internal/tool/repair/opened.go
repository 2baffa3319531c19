package repair

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// overtakenError is [ErrOpened] for an interrupted repair or undo.
type overtakenError struct {
	dir  string // of the journal
	sign string // what shows the change
}

func (e *overtakenError) Error() string {
	return fmt.Sprintf("%s: %s after this repair was interrupted, so finishing or undoing it could overwrite newer messages; "+
		"nothing was changed: move %[1]s out of the store, then check the store again", e.dir, e.sign)
}

func (e *overtakenError) Unwrap() error { return ErrOpened }

// checkNotOvertaken returns an error that matches ErrOpened if the store was written after the journal's steps were interrupted.
func (j *Journal) checkNotOvertaken(fsys mappedfile.FS) error {
	sign, err := derive.Overtaken(fsys, j.Dir())
	if err != nil || sign == "" {
		return err
	}
	return &overtakenError{j.Dir(), sign}
}
