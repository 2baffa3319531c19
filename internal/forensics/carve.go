package forensics

import (
	"context"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/carve"
)

// Carve searches size bytes of any file for records, such as a damaged segment or a disk image. It accepts a record
// at any position if its magic number, lengths and CRC are valid. PhysicalOffset holds the record's original
// position. Carve reads at most about four times the file's size for candidates that fail, so its time is linear for
// any input.
//
// It needs memory for a 1 MiB window and one record.
func Carve(ctx context.Context, name string, r io.ReaderAt, size int64, o carve.Options) iter.Seq2[carve.Carved, error] {
	return carve.Records(ctx, name, r, size, o)
}
