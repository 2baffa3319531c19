package resume

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// copyJournal lists the complete and durable copies of a snapshot in progress, as JSON lines. The last line about a file
// counts.
type copyJournal struct {
	path    string
	earlier map[string]finishedCopy // from earlier runs, by name
	pending []finishedCopy          // not yet written
}

// finishedCopy is a line of a copyJournal.
type finishedCopy struct {
	Name     string `json:"name"`
	Version  string `json:"version"` // of the source; "" withdraws earlier lines
	Size     int64  `json:"size"`    // of the copy
	Modified int64  `json:"modified"`
}

// describeCopy returns the journal line for the copy at path.
func describeCopy(path, name, version string) (finishedCopy, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return finishedCopy{}, err
	}
	return finishedCopy{name, version, info.Size(), info.ModTime().UnixNano()}, nil
}

// loadCopyJournal reads a journal, which may be missing. It skips lines that a crash has torn.
func loadCopyJournal(path string) (*copyJournal, error) {
	text, err := safefile.ReadFile(path, maxProgressFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	j := &copyJournal{path: path, earlier: make(map[string]finishedCopy)}
	for line := range bytes.Lines(text) {
		var c finishedCopy
		if json.Unmarshal(line, &c) == nil {
			j.earlier[c.Name] = c
		}
	}
	return j, nil
}

// withdraw records that an earlier copy is about to be replaced.
func (j *copyJournal) withdraw(name string) error {
	if j.earlier[name].Version == "" {
		return nil
	}
	return j.write(finishedCopy{Name: name})
}

// flush writes the pending lines. Their files must be synced.
func (j *copyJournal) flush() error {
	lines := j.pending
	j.pending = nil
	return j.write(lines...)
}

func (j *copyJournal) write(lines ...finishedCopy) error {
	text := bytes.NewBufferString("\n") // ends a torn line
	for _, c := range lines {
		if err := json.NewEncoder(text).Encode(c); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(j.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	_, err = text.WriteTo(f)
	return errors.Join(err, f.Close())
}
