package forensics

import (
	"context"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// BatchFinder finds the atomic batches of records. It reads only the log, and is fastest for records in log order. It is not
// safe for concurrent use.
type BatchFinder struct{ finder read.BatchFinder }

// BatchFinder returns a new finder. Close it when done.
func (d *Dir) BatchFinder() *BatchFinder { return &BatchFinder{*d.opened.BatchFinder()} }

// Close closes the files of the log.
func (f *BatchFinder) Close() { f.finder.Close() }

// Of returns the batch of a record. It returns no batch if the head is lost or deleted.
func (f *BatchFinder) Of(r *read.LogRecord) (read.Batch, error) { return f.finder.Of(r) }

// ApplyBatchOffsets brings offsets, as loaded from the store's file, up to date like opening does. It sets the offsets of the
// atomic batches that were committed after the file was saved. It skips damaged trailers, which [Dir.Check] reports.
func (d *Dir) ApplyBatchOffsets(ctx context.Context, offsets *config.ConsumerOffsets) error {
	return d.configured().ApplyBatchOffsets(ctx, offsets)
}
