package consensus

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/consensus/raftdir"
	"github.com/rocketstore/rocketstore/internal/state/progress"
)

// entry is one command in raft's log. Integers are big-endian.
//
//	offset  size  field
//	0       4     CRC-32C of all later bytes
//	4       1     format: 1; releases up to v0.5.0 also wrote 2
//	5       8     term in which the leader computed the entry
//	13      8     place: physical offset of the log bytes
//	21      4     n
//	25      n     log bytes: whole records and blanks
//	25+n    rest  an edit as JSON, or nothing
type entry struct {
	term  uint64
	place int64
	log   []byte
	edit  *edit
}

const (
	// format is the version of entries and of the member file. Snapshots have the later two; see [state.setFormat].
	format            = 1
	formatWithKinds   = 2
	formatWithRelease = 3
	entryHeaderSize   = 25
)

// edit is a change of anything but the log's bytes. A member stops at an unknown field, so a new one must wait for the gate in upgrade.go.
type edit struct {
	Kind    string            `json:"kind,omitempty"`    // see announceKinds
	Release int               `json:"release,omitempty"` // that all members run
	Delay   *progress.Delay   `json:"delay,omitempty"`
	Offsets []progress.Offset `json:"offsets,omitempty"`
	Dropped []progress.Offset `json:"dropped,omitempty"`
	Tables  map[string][]byte `json:"tables,omitempty"`
	Start   int64             `json:"start,omitempty"` // retention deletes the log before it
	Kept    keptList          `json:"kept,omitzero"`   // what remains from before Start
	Peers   []string          `json:"peers,omitempty"`
	Sizes   compactlog.Sizes  `json:"sizes,omitzero"`
}

func (e *entry) encode() []byte {
	var text []byte
	if e.edit != nil {
		text, _ = json.Marshal(e.edit) // plain data cannot fail
	}
	b := append(make([]byte, 4, entryHeaderSize+len(e.log)+len(text)), format)
	b = binary.BigEndian.AppendUint64(b, e.term)
	b = binary.BigEndian.AppendUint64(b, uint64(e.place))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.log)))
	b = append(append(b, e.log...), text...)
	binary.BigEndian.PutUint32(b, checksum(b[4:]))
	return b
}

// checkEntry returns an error unless b is an intact entry.
func checkEntry(b []byte) error {
	switch {
	case len(b) < entryHeaderSize || binary.BigEndian.Uint32(b) != checksum(b[4:]):
		return errors.New("wrong checksum")
	case int64(binary.BigEndian.Uint32(b[21:])) > int64(len(b)-entryHeaderSize):
		return errors.New("wrong length")
	}
	return checkFormat(int(b[4]))
}

func checkFormat(found int) error {
	if found < format || found > formatWithRelease {
		return fmt.Errorf("format %d, want %d to %d: %w", found, format, formatWithRelease, raftdir.ErrNewer)
	}
	return nil
}

// logEndAfter returns the end of the commit log after an entry, or 0 if the entry is not applied to it.
func logEndAfter(l *raft.Log) int64 {
	b := l.Data
	if l.Type != raft.LogCommand || len(b) < entryHeaderSize || binary.BigEndian.Uint64(b[5:]) != l.Term {
		return 0
	}
	return int64(binary.BigEndian.Uint64(b[13:])) + int64(binary.BigEndian.Uint32(b[21:]))
}

// decodeEntry returns an entry whose log bytes alias b.
func decodeEntry(b []byte) (entry, error) {
	if err := checkEntry(b); err != nil {
		return entry{}, err
	}
	end := entryHeaderSize + int(binary.BigEndian.Uint32(b[21:]))
	e := entry{term: binary.BigEndian.Uint64(b[5:]), place: int64(binary.BigEndian.Uint64(b[13:])), log: b[entryHeaderSize:end]}
	if end == len(b) {
		return e, nil
	}
	e.edit = new(edit)
	d := json.NewDecoder(bytes.NewReader(b[end:]))
	d.DisallowUnknownFields()
	if err := d.Decode(e.edit); err != nil {
		return e, fmt.Errorf("%w: %w", err, raftdir.ErrNewer)
	}
	return e, checkKnown(e.edit.Release)
}
