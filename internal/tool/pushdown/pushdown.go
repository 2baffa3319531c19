// Package pushdown joins the readers of forensics to a commit log that is costly to read, but can pick out records: that of a backup.
package pushdown

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
)

// Query says which records a reader needs. A field with its zero value allows every record.
type Query struct {
	Topic func([]byte) bool
	Queue *int32
	// FromQueueOffset (inclusive) and ToQueueOffset (exclusive) bound the queue offset that a record states.
	FromQueueOffset, ToQueueOffset int64
	Since, Until                   int64     // inclusive bounds of the store time, in ms
	Key                            string    // a word of KEYS, a UNIQ_KEY or a light queue
	At                             *int64    // physical offset
	OneOf                          [][]Query // one query of each list must allow the record
}

// Named returns the Topic of a query for one topic.
func Named(topic string) func([]byte) bool {
	return func(b []byte) bool { return string(b) == topic }
}

// Piece is an intact record, or else a range that the reader must scan in the segment files, or a gap.
type Piece struct {
	Record   *commitlog.Record // valid until the next piece
	From, To int64             // physical offsets, without a Record
	Gap      bool
}

// Log is implemented by the file system of such a store. The store does not change, and has neither queues nor an index.
type Log interface {
	// Bounds returns the physical offsets at which the log begins and ends.
	Bounds() (start, end int64)
	// Pieces yields, in order, at least the records that q allows and that start between two physical offsets.
	Pieces(ctx context.Context, q *Query, from, to int64) iter.Seq2[Piece, error]
	// RecordAt returns the record at a physical offset, or nil. If known is false, only the segment files can tell.
	RecordAt(offset int64) (r *commitlog.Record, known bool, err error)
	// BatchOf returns the whole atomic batch of a record, or the zero Span. known is as for RecordAt.
	BatchOf(offset, storeTime int64) (s batchlog.Span, known bool, err error)
}
