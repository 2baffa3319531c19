package inspect

import (
	"context"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/inspect/internal/carve"
)

// Carved is a record that [Carve] found. See [carve.Carved] for its fields.
type Carved = carve.Carved

// CarveOptions configure [Carve]. See [carve.Options] for its fields.
type CarveOptions = carve.Options

// CarveStats counts what [Carve] found. See [carve.Stats] for its fields.
type CarveStats = carve.Stats

// Carve searches size bytes of any file for records, such as a damaged segment or a disk image. It accepts a record
// at any position if its magic number, lengths and CRC are valid. PhysicalOffset holds the record's original
// position. Carve reads at most about four times the file's size for candidates that fail, so its time is linear for
// any input.
//
// It needs memory for a 1 MiB window and one record.
func Carve(ctx context.Context, name string, r io.ReaderAt, size int64, o CarveOptions) iter.Seq2[Carved, error] {
	return carve.Records(ctx, name, r, size, o)
}
