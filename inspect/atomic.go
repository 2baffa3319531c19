package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
)

// BatchState is how much of an atomic batch the log holds.
type BatchState = read.BatchState

// The states of a [Batch].
const (
	BatchWhole      BatchState = read.BatchWhole
	BatchUnfinished BatchState = read.BatchUnfinished // the log ends inside it; opening for writing cuts it
	BatchBroken     BatchState = read.BatchBroken     // records are missing, but the rest stays and is served
)

// Batch describes an atomic batch, which Store.NewBatch writes: a head, the messages, and perhaps a trailer with offsets
// and ids. The zero value means no batch.
//
// Its fields:
//
//	Start   int64 // physical offset of the head
//	End     int64 // physical offset after the last record found
//	Records int   // announced by the head, which does not count itself
//	Found   int
//	State   BatchState
//
// Its methods:
//
//	String() string
type Batch = read.Batch

// BatchFinder finds the atomic batches of records. It reads only the log, and is fastest for records in log order. It is not
// safe for concurrent use.
type BatchFinder struct{ finder read.BatchFinder }

// BatchFinder returns a new finder. Close it when done.
func (d *Dir) BatchFinder() *BatchFinder { return &BatchFinder{*d.opened.BatchFinder()} }

// Close closes the files of the log.
func (f *BatchFinder) Close() { f.finder.Close() }

// Of returns the batch of a record. It returns no batch if the head is lost or deleted.
func (f *BatchFinder) Of(r *LogRecord) (Batch, error) { return f.finder.Of(r) }

// ApplyBatchOffsets brings offsets, as loaded from the store's file, up to date like opening does. It sets the offsets of the
// atomic batches that were committed after the file was saved. It skips damaged trailers, which [Dir.Check] reports.
func (d *Dir) ApplyBatchOffsets(ctx context.Context, offsets *config.ConsumerOffsets) error {
	return d.configured().ApplyBatchOffsets(ctx, offsets)
}
