package inspect

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// LogRecord is one record of the commit log, or a message that a search has found elsewhere.
type LogRecord struct {
	// File is the record's segment, such as "commitlog/00000000000000000000".
	File string
	// Record's slices are valid until the next step of the iteration.
	commitlog.Record
	// Damaged is "crc" for a record that fails its CRC, and otherwise "". Any field of a damaged record may be wrong.
	Damaged string
	// InBatch marks a message that was taken out of a batch of 5.x. Its queue offset, flag, body and properties are its own.
	InBatch bool
	// Archive is "compaction" or "tiered" for a message that was read there, at FileOffset in File. Its PhysicalOffset is -1.
	Archive    string
	FileOffset int64
}

func recordOf(r read.LogRecord) LogRecord { return LogRecord(r) }

// ID returns the offset message id, or "" for an archived message.
func (r *LogRecord) ID() string { return (*read.LogRecord)(r).ID() }

// PlainBody returns a record's body as the producer supplied it. It decompresses zlib, gzip, lz4 and zstd, and returns an
// uncompressed body without copying.
func PlainBody(r *commitlog.Record) ([]byte, error) { return read.PlainBody(r) }

// LogRange bounds a walk over the commit log. The zero value is the whole log.
type LogRange struct {
	From int64 // the lowest physical offset at which a record may start
	To   int64 // the exclusive upper bound for a record's start; 0 means no bound
}

// Log yields the records of the kept files and the commit log in order, as they are stored. That includes the store's own records, removed
// messages, and the records after damage. A record that fails only its CRC is yielded with Damaged set.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Log(ctx context.Context, r LogRange, report func(Finding)) iter.Seq2[LogRecord, error] {
	return list(ctx, d, report, func(report reporter) iter.Seq2[read.LogRecord, error] {
		return d.opened().Log(ctx, read.LogRange(r), report)
	}, recordOf)
}

// Filter selects messages. A field with its zero value matches every message.
type Filter struct {
	Topic        string
	Queue        *int32
	Key          string // one of the KEYS, or the unique key
	Tag          string
	ID           string // an offset message id or a unique key
	Since, Until int64  // inclusive bounds of the store time, in ms
}

func (f *Filter) forReaders() find.Filter {
	return find.Filter{Topic: f.Topic, Queue: f.Queue, Key: f.Key, Tag: f.Tag, ID: f.ID, Since: f.Since, Until: f.Until}
}

// Find yields the messages that match f. It looks up a key or id in the index, and scans the log if that finds nothing.
// It also reads compacted topics and tiered storage, and unpacks the batches of 5.x. Removed messages match too.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) Find(ctx context.Context, f Filter, report func(Finding)) iter.Seq2[LogRecord, error] {
	return list(ctx, d, report, func(report reporter) iter.Seq2[read.LogRecord, error] {
		d.reportUnread(f.Topic, f.Queue, report)
		return find.Anywhere(ctx, d.opened(), f.forReaders(), find.Options{Unpack: true}, report)
	}, recordOf)
}
