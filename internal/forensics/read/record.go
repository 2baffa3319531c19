package read

import (
	"bytes"
	"fmt"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// DamagedCRC is the value of [LogRecord.Damaged] for a record that fails its body CRC, its seal or its __CRC32# property
// (5.2.0 and later).
const DamagedCRC = "crc"

// LogRecord is one record of the commit log.
type LogRecord struct {
	// File is the record's segment, such as "commitlog/00000000000000000000", or its kept file.
	File string
	// Record's slices are valid until the next step of the iteration.
	commitlog.Record
	// Damaged is "" for an intact record and [DamagedCRC] otherwise. Any field of a damaged record may be wrong. Fields
	// that could not be decoded are empty.
	Damaged string
	// InBatch marks a message that find.Messages took out of a batch. Its queue offset, flag, body and properties are its
	// own. The other fields describe the batch's record.
	InBatch bool
	// Archive is "compaction" or "tiered" for a message that find.WithArchived read there, at FileOffset in File. Its
	// PhysicalOffset is -1, and it has no offset message id. A kept record has a FileOffset too.
	Archive    string
	FileOffset int64
}

// ID returns the offset message id, or "" for an archived message.
func (r *LogRecord) ID() string {
	if r.PhysicalOffset < 0 {
		return ""
	}
	return r.Record.ID()
}

// UniqueKey returns the id that the client gave a message, or "".
func UniqueKey(r *LogRecord) string {
	return string(message.Lookup(r.Properties, message.PropertyUniqueKey))
}

// Clone returns a copy that stays valid after the next read.
func Clone(r *LogRecord) LogRecord {
	k := *r
	k.Body, k.Topic, k.Properties = bytes.Clone(r.Body), bytes.Clone(r.Topic), bytes.Clone(r.Properties)
	return k
}

// PlaceOf returns the record's segment and its offset in that file.
func PlaceOf(r *LogRecord) (file string, offset int64) {
	if r.Archive != "" || IsKept(r) {
		return r.File, r.FileOffset
	}
	start, _ := mappedfile.ParseSegmentName(path.Base(r.File))
	return r.File, r.PhysicalOffset - start
}

// QueueOf returns the queue name under which a record is compared.
func QueueOf(r *LogRecord) string {
	queue := string(r.Topic) + "/" + strconv.Itoa(int(r.QueueID))
	if !r.SysFlag.Queued() {
		queue += " (transactions)" // numbered by the state table
	}
	return queue
}

// Finding returns a finding at the place of the record.
func (r *LogRecord) Finding(kind finding.Kind, severity finding.Severity, format string, args ...any) finding.Finding {
	file, offset := PlaceOf(r)
	return finding.Finding{Kind: kind, Severity: severity, File: file, Offset: offset, Text: fmt.Sprintf(format, args...)}
}
