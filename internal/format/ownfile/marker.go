package ownfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Marker records a store's dialect and file sizes, which RocketMQ's own files do not state. It is written when a store is
// opened for writing.
type Marker struct {
	FormatVersion     int        `json:"formatVersion,omitempty"` // saving raises it to the newest; 0 in markers before version 6
	Dialect           string     `json:"dialect"`
	TransactionEngine string     `json:"transactionEngine,omitempty"`
	SegmentSize       int64      `json:"segmentSize,omitempty"`      // bytes
	QueueSegmentSize  int64      `json:"queueSegmentSize,omitempty"` // bytes
	StateSegmentSize  int64      `json:"stateSegmentSize,omitempty"` // bytes
	RedoSegmentSize   int64      `json:"redoSegmentSize,omitempty"`  // bytes
	IndexSlots        int32      `json:"indexSlots,omitempty"`
	IndexEntries      int32      `json:"indexEntries,omitempty"`
	DelayLevels       string     `json:"delayLevels,omitempty"` // messageDelayLevel for records at or after Clean.Dispatched
	RecordCRC         bool       `json:"recordCRC,omitempty"`   // each new record gets a checksum of all its bytes
	Log               *LogPlaces `json:"log,omitempty"`         // nil if the commit log is inside the store
	Clean             *CleanStop `json:"clean,omitempty"`       // nil if nothing is known about the last stop

	DelayProgress

	// Since55 means that RocketMQ 5.5 or later has written the store, or the source of its conversion.
	Since55 bool `json:"since55,omitempty"`

	// HasCatalog means that the log may have trims, deleted topics or values. Without it, a reader need not search for them.
	HasCatalog bool `json:"hasCatalog"`

	// KeepUnconsumed is that rule of retention, as the store's program has last set it. Tools obey it.
	KeepUnconsumed bool `json:"keepUnconsumed,omitempty"`
	// RefuseWhenFull is recorded in the same way.
	RefuseWhenFull bool `json:"refuseWhenFull,omitempty"`
	// NoKeptFiles is recorded in the same way.
	NoKeptFiles bool `json:"noKeptFiles,omitempty"`
	// HasTopicRules means that the program has set Retention.Topic, so some topics may have to outlive the others.
	HasTopicRules bool `json:"hasTopicRules,omitempty"`

	// The lengths in bytes that were chosen for the files of compaction logs, or 0. Existing files may have the default lengths instead.
	CompactionLogSize   int64 `json:"compactionLogSize,omitempty"`
	CompactionQueueSize int64 `json:"compactionQueueSize,omitempty"`
}

// DelayProgress is how far the delay levels had come at the last checkpoint. A copy and a member write none.
type DelayProgress struct {
	// Delays has the offset of each level that has a queue.
	Delays map[int32]int64 `json:"delays,omitempty"`
	// Overtaken lists, in order, the levels that had delivered messages beyond their offsets.
	Overtaken []int32 `json:"overtaken,omitempty"`
}

// Equal reports whether p and other say the same.
func (p DelayProgress) Equal(other DelayProgress) bool {
	return maps.Equal(p.Delays, other.Delays) && slices.Equal(p.Overtaken, other.Overtaken)
}

// LogPlaces lists the directories of a commit log outside the store.
type LogPlaces struct {
	Store    string   `json:"store"`              // the owning store's path; a copy elsewhere must not use the directories
	Dirs     []string `json:"dirs"`               // absolute paths
	ReadOnly []string `json:"readOnly,omitempty"` // further directories that receive no new files
	Start    *int64   `json:"start,omitempty"`    // physical offset of the first segment; nil in markers of earlier releases
	// StartsBy is the highest physical offset at which the log can start, unless another program has run. It is raised before each
	// deletion. It is nil if that is unknown.
	StartsBy *int64 `json:"startsBy,omitempty"`
}

// CleanStop records the last clean stop or checkpoint. Offsets are physical, or -1 for none.
type CleanStop struct {
	LogEnd      int64      `json:"logEnd"`
	LastRecord  int64      `json:"lastRecord"`
	Fingerprint uint64     `json:"fingerprint,string"`
	Dispatched  int64      `json:"dispatched"`
	RedoEnd     int64      `json:"redoEnd,omitempty"` // a unit's index, not an offset
	Units       int64      `json:"units,omitempty"`   // the sum of the queue offsets that the queues had reached at Dispatched
	Boot        string     `json:"boot,omitempty"`    // see mappedfile.BootID
	Index       *IndexMark `json:"index,omitempty"`
	// Settled is the offset before which the saved progress has all deliveries, and all commits have their op messages.
	Settled *int64 `json:"settled,omitempty"`
}

// IndexMark describes the durable part of the last index file: its name, its 40-byte header, the xxhash64 of its entries,
// and the state needed to continue that hash.
type IndexMark struct {
	File   string `json:"file"`
	Header []byte `json:"header"`
	Sum    uint64 `json:"sum,string"`
	State  []byte `json:"state"`
}

// LoadMarker reads the marker. If the file is missing or unreadable, the error matches fs.ErrNotExist, and the caller
// infers the settings from the store's other files.
func LoadMarker(fsys mappedfile.FS) (*Marker, error) {
	var file config.Extra[storedMarker] // accepts what an editor leaves, such as a byte order mark or a comment
	damaged, err := read(fsys, layout.Marker, layout.Limit(layout.Marker), func(b []byte) error { return config.Decode(b, &file) })
	if err != nil {
		return nil, err
	}
	if damaged != nil {
		return nil, fmt.Errorf("%s: %w: %w", layout.Marker, fs.ErrNotExist, damaged)
	}
	if !file.Content.validSizes() {
		return nil, fmt.Errorf("%s: %w: invalid file sizes", layout.Marker, fs.ErrNotExist)
	}
	m := &file.Content.Marker
	m.HasCatalog = m.FormatVersion >= firstWithCatalog
	if stated := file.Content.StatedCatalog; stated != nil {
		m.HasCatalog = *stated
	}
	return m, nil
}

// storedMarker shows whether a file has the member hasCatalog. Releases up to v0.5.0 show a catalog only by the version.
type storedMarker struct {
	Marker
	StatedCatalog *bool `json:"hasCatalog"`
}

// firstWithCatalog is the format version that has brought the catalog.
const firstWithCatalog = 6

// encode returns the content of the file. It never lowers the version of a newer release.
func (m *Marker) encode() ([]byte, error) {
	stated := *m
	stated.FormatVersion = max(m.FormatVersion, layout.FormatVersion)
	return json.MarshalIndent(&stated, "", "\t")
}

// File returns "config/rocketstore.json".
func (Marker) File() string { return layout.Marker }

// validSizes reports whether a store can have these file sizes.
func (m *Marker) validSizes() bool {
	const unitSize, stateRecordSize = 20, 24
	holdsWhole := func(fileSize, entrySize int64) bool { return fileSize >= 0 && fileSize%entrySize == 0 }
	if m.SegmentSize < 0 || m.IndexSlots < 0 || m.IndexEntries < 0 {
		return false
	}
	return holdsWhole(m.QueueSegmentSize, unitSize) && holdsWhole(m.StateSegmentSize, stateRecordSize) &&
		holdsWhole(m.RedoSegmentSize, unitSize)
}

// SaveMarker writes the marker atomically and durably.
func SaveMarker(fsys mappedfile.FS, m *Marker) error {
	b, err := m.encode()
	if err != nil {
		return err
	}
	return replaceFile(fsys, layout.Marker, b)
}

// OverwriteMarker writes the marker in place, for a disk without room for a second file. It makes a single write, which a kill
// cannot split. If the file is missing, the error matches fs.ErrNotExist. A power cut may leave it unreadable, which counts as missing.
func OverwriteMarker(fsys mappedfile.FS, m *Marker) (err error) {
	b, err := m.encode()
	if err != nil {
		return err
	}
	f, err := fsys.OpenFile(layout.Marker, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if rest := min(size, layout.MaxSettings) - int64(len(b)); rest > 0 {
		b = append(b, bytes.Repeat([]byte{' '}, int(rest))...)
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		return err
	}
	return f.Sync()
}
