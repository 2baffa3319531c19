package resume

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// Cursor is the path of a JSON file in which a verb records its progress. With an empty path, nothing is recorded.
type Cursor string

// maxProgressFile bounds the bytes of a cursor or a journal of copies. Both can grow with the number of queues.
const maxProgressFile = 256 << 20

// Load decodes the file into state and reports whether it did. It refuses other JSON files, which Save would overwrite.
func (f Cursor) Load(state any) (bool, error) {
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
		return false, f.Invalid(err)
	}
	return true, nil
}

// Invalid returns the error for a file whose content is not a cursor of the running verb.
func (f Cursor) Invalid(cause error) error {
	return fmt.Errorf("%s is not a cursor of this verb (%w): name a new file to start from the beginning", f, cause)
}

// Save replaces the file atomically and durably.
func (f Cursor) Save(state any) error {
	if f == "" {
		return nil
	}
	b, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return safefile.WriteFile(string(f), append(b, '\n'), 0o600)
}

// Resumable adds to the error of an interrupted verb how to resume.
func (f Cursor) Resumable(err error) error {
	if f == "" {
		return err
	}
	return fmt.Errorf("%w; run the same command to resume (%s)", err, f)
}
