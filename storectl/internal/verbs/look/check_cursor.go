package look

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
)

// checkCursor connects a check to its cursor file.
type checkCursor struct {
	file resume.Cursor
	err  error // the first error from saving
}

// open makes the check resume from the file and save its progress there.
func (c *checkCursor) open(o *check.Options) error {
	if c.file == "" {
		return nil
	}
	// Each save is complete in itself, so it is worth trying after a failed one.
	o.Save = func(s *check.State) { c.err = cmp.Or(c.err, c.file.Save(s)) }
	var state check.State
	found, err := c.file.Load(&state)
	if found {
		o.Resume = &state
	}
	return err
}

// close removes the file after a complete check. After an interrupted check it returns the context's error.
func (c *checkCursor) close(ctx context.Context) error {
	switch {
	case ctx.Err() != nil && c.err == nil:
		return c.file.Resumable(ctx.Err())
	case ctx.Err() != nil || c.file == "":
		return errors.Join(ctx.Err(), c.err)
	}
	if err := os.Remove(string(c.file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return c.err
}
