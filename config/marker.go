package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// MarkerFile is our own note in a store directory; RocketMQ ignores it.
const MarkerFile = "config/rocketstore.json"

// Marker is what we note of a directory that we open for writing: which line's rules it follows and how large its files
// are, which stand nowhere else.
type Marker struct {
	Dialect           string     `json:"dialect"`
	TransactionEngine string     `json:"transactionEngine,omitempty"`
	SegmentSize       int64      `json:"segmentSize,omitempty"`      // bytes
	QueueSegmentSize  int64      `json:"queueSegmentSize,omitempty"` // bytes
	StateSegmentSize  int64      `json:"stateSegmentSize,omitempty"` // bytes
	RedoSegmentSize   int64      `json:"redoSegmentSize,omitempty"`  // bytes
	IndexSlots        int32      `json:"indexSlots,omitempty"`
	IndexEntries      int32      `json:"indexEntries,omitempty"`
	DelayLevels       string     `json:"delayLevels,omitempty"` // messageDelayLevel of the records from Clean.Dispatched on
	Log               *LogPlaces `json:"log,omitempty"`         // nil: the commit log lies in the store's own folder
	Clean             *CleanStop `json:"clean,omitempty"`       // nil: nothing is noted of the last stop
}

// LogPlaces are the directories of a commit log that does not lie in the store's own folder.
type LogPlaces struct {
	Store    string   `json:"store"`              // where the store was then: a copy of it elsewhere has no claim on the directories
	Dirs     []string `json:"dirs"`               // absolute paths
	ReadOnly []string `json:"readOnly,omitempty"` // more of them, which get no new files
}

// CleanStop is what we note of our last clean stop and our last checkpoint. Offsets are physical, -1 for none.
type CleanStop struct {
	LogEnd      int64      `json:"logEnd"`
	LastRecord  int64      `json:"lastRecord"`
	Fingerprint uint64     `json:"fingerprint,string"`
	Dispatched  int64      `json:"dispatched"`
	RedoEnd     int64      `json:"redoEnd,omitempty"` // a unit's index, not an offset
	Boot        string     `json:"boot,omitempty"`    // the run of the system, as mappedfile.BootID names it
	Index       *IndexMark `json:"index,omitempty"`
}

// IndexMark is how much of the last index file was durable then: the file's name, its header of 40 bytes, an xxhash64 of its
// entries, and a state of that hash from which to go on.
type IndexMark struct {
	File   string `json:"file"`
	Header []byte `json:"header"`
	Sum    uint64 `json:"sum,string"`
	State  []byte `json:"state"`
}

// LoadMarker reads the note of a store directory. It matches fs.ErrNotExist when there is none, or none that can be read: it
// holds nothing that the directory does not show as well.
func LoadMarker[F File](fsys FS[F]) (m *Marker, err error) {
	const maxMarker = 1 << 20
	m = new(Marker)
	damaged, err := readJSON(fsys, MarkerFile, maxMarker, m)
	if err != nil {
		return nil, err
	}
	if damaged != nil {
		return nil, fmt.Errorf("%s: %w: %w", MarkerFile, fs.ErrNotExist, damaged)
	}
	if !m.validSizes() {
		return nil, fmt.Errorf("%s: %w: invalid file sizes", MarkerFile, fs.ErrNotExist)
	}
	return m, nil
}

// validSizes says whether the sizes are those of files that can be.
func (m *Marker) validSizes() bool {
	return m.SegmentSize >= 0 && m.IndexSlots >= 0 && m.IndexEntries >= 0 && m.QueueSegmentSize >= 0 && m.QueueSegmentSize%20 == 0 &&
		m.StateSegmentSize >= 0 && m.StateSegmentSize%24 == 0 && m.RedoSegmentSize >= 0 && m.RedoSegmentSize%20 == 0
}

// SaveMarker writes the note, so that after a crash either the old or the new one is there.
func SaveMarker[F File](fsys FS[F], m *Marker) error {
	b, err := json.MarshalIndent(m, "", "\t")
	if err != nil {
		return err
	}
	return replaceFile(fsys, MarkerFile, b)
}

// OverwriteMarker writes the note over the old one, for a disk without room for a second file. Without an old one the error
// matches fs.ErrNotExist. A power cut may leave a note that cannot be read, which counts as none.
func OverwriteMarker[F File](fsys FS[F], m *Marker) error {
	b, err := json.MarshalIndent(m, "", "\t")
	if err != nil {
		return err
	}
	return overwrite(fsys, MarkerFile, b)
}

// overwrite puts a JSON text into an existing file with one write, which a kill does not split.
func overwrite[F File](fsys FS[F], name string, b []byte) (err error) {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if rest := min(size, maxFile) - int64(len(b)); rest > 0 {
		b = append(b, bytes.Repeat([]byte{' '}, int(rest))...)
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		return err
	}
	return f.Sync()
}
