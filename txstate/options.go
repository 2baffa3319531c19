package txstate

import (
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Dir is the folder of the table in a store.
const Dir = layout.StateTable

// DefaultSegmentSize is the length of a file in bytes: 2 000 000 records.
const DefaultSegmentSize = 2_000_000 * RecordSize

// Options configure a [Table]. The zero value, and nil, mean the defaults below.
type Options struct {
	// SegmentSize is the length in bytes of every file, a multiple of 24. Another length is an error; 3.1 accepts it
	// and loses records. Default 48 000 000. Java: tranStateTableMapedFileSize.
	SegmentSize int64
	// ReadOnly opens for reading: nothing is created or changed.
	ReadOnly bool
	// Budget limits the mapped files of a whole store. Default: no limit.
	Budget *mappedfile.Budget
	// Logger receives reports of damage and removals, never a line per record. Default: discard.
	Logger *slog.Logger
}
