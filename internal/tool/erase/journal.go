package erase

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	journalVersion = 1
)

// journal is what a second run needs. Its file holds JSON, and then the big-endian CRC-32 of that text.
type journal struct {
	Version   int             `json:"version"`
	Salt      []byte          `json:"salt"`
	Messages  []*identity     `json:"messages"`
	Pieces    map[uint64]bool `json:"pieces"` // hashes of trace lines, damaged records and scraps
	Links     []Place         `json:"links"`  // a replaced file no longer shows that it had other names
	Leftovers []Leftover      `json:"leftovers,omitempty"`
	Tiered    string          `json:"tiered,omitempty"`
}

// loadJournal reads the journal of an interrupted run, or returns a new one.
func loadJournal(fsys mappedfile.FS) (j *journal, found bool, err error) {
	b, err := safefile.Read(fsys, layout.EraseJournal, layout.Limit(layout.EraseJournal))
	if errors.Is(err, fs.ErrNotExist) {
		return &journal{Version: journalVersion, Salt: []byte(rand.Text()), Pieces: map[uint64]bool{}}, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	if j, err = decodeJournal(b); err != nil {
		return nil, false, &mappedfile.CorruptError{File: layout.EraseJournal, Err: fmt.Errorf(
			"%w: delete this file, and erase again with an expression that matches every copy", err)}
	}
	return j, true, nil
}

func decodeJournal(b []byte) (*journal, error) {
	b, ok := codec.CutCRC(b)
	if !ok {
		return nil, errors.New("wrong checksum")
	}
	j := new(journal)
	if err := json.Unmarshal(b, j); err != nil {
		return nil, err
	}
	if j.Version != journalVersion || j.Pieces == nil || slices.Contains(j.Messages, nil) {
		return nil, fmt.Errorf("not a journal of version %d", journalVersion)
	}
	return j, nil
}

func (j *journal) save(fsys mappedfile.FS) error {
	b, err := json.Marshal(j)
	if err != nil {
		return err
	}
	b = codec.AppendCRC(b, 0)
	if err := safefile.CheckSize(layout.EraseJournal, b, layout.Limit(layout.EraseJournal)); err != nil {
		return fmt.Errorf("%w: erase fewer messages at once", err)
	}
	if err := safefile.MakeDirs(fsys, 0o750, path.Dir(layout.EraseJournal)); err != nil {
		return err
	}
	return safefile.Replace(fsys, layout.EraseJournal, b, 0o640)
}
