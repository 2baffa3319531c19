package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/safefile"
)

// cursorFile is the path of a JSON file in which a verb records its progress. With an empty path, nothing is recorded.
type cursorFile string

// maxProgressFile bounds the bytes of a cursor or a journal of copies. Both can grow with the number of queues.
const maxProgressFile = 256 << 20

// load decodes the file into state and reports whether it did. It refuses other JSON files, which save would overwrite.
func (f cursorFile) load(state any) (bool, error) {
	if f == "" {
		return false, nil
	}
	b, err := safefile.ReadFile(string(f), maxProgressFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cursor: %w", err)
	}
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(b, []byte("\ufeff"))))
	d.DisallowUnknownFields()
	if err := d.Decode(state); err != nil {
		return false, f.invalid(err)
	}
	return true, nil
}

func (f cursorFile) invalid(cause error) error {
	return fmt.Errorf("%s is not a cursor of this verb (%w): name a new file to start from the beginning", f, cause)
}

// save replaces the file atomically and durably.
func (f cursorFile) save(state any) error {
	if f == "" {
		return nil
	}
	b, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return safefile.WriteFile(string(f), append(b, '\n'), 0o600)
}

// resumable adds to the error of an interrupted verb how to resume.
func (f cursorFile) resumable(err error) error {
	if f == "" {
		return err
	}
	return fmt.Errorf("%w; run the same command to resume (%s)", err, f)
}

// logCursor is the cursor of cat, export and tail.
type logCursor struct {
	Next     int64                   `json:"next"` // physical offset of the first unread byte
	Archived inspect.ArchiveProgress `json:"archived,omitempty"`
}

// checkCursor connects a check to its cursor file.
type checkCursor struct {
	file cursorFile
	err  error // the first error from saving
}

// open makes the check resume from the file and save its progress there.
func (c *checkCursor) open(o *inspect.CheckOptions) error {
	if c.file == "" {
		return nil
	}
	o.Save = func(s *inspect.CheckState) { c.err = cmp.Or(c.err, c.file.save(s)) }
	var state inspect.CheckState
	found, err := c.file.load(&state)
	if found {
		o.Resume = &state
	}
	return err
}

// close removes the file after a complete check. After an interrupted check it returns the context's error.
func (c *checkCursor) close(ctx context.Context) error {
	switch {
	case ctx.Err() != nil && c.err == nil:
		return c.file.resumable(ctx.Err())
	case ctx.Err() != nil || c.file == "":
		return errors.Join(ctx.Err(), c.err)
	}
	if err := os.Remove(string(c.file)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return c.err
}
