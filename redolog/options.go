package redolog

import (
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Dir is the folder of the log in a store: topic TRANSACTION_REDOLOG_TOPIC_XXXX, queue 0.
const Dir = layout.RedoLog

// DefaultSegmentSize is the length of a file in bytes: 2 000 000 units.
const DefaultSegmentSize = 2_000_000 * UnitSize

// Options configure a [Log]. The zero value, and nil, mean the defaults below.
type Options struct {
	// SegmentSize is the length in bytes of every file, a multiple of 20. Another length is an error; 3.1 accepts it
	// and loses units. Default 40 000 000. Java: tranRedoLogMapedFileSize.
	SegmentSize int64
	// ReadOnly opens for reading: nothing is created or changed.
	ReadOnly bool
	// Budget limits the mapped files of a whole store. Default: no limit.
	Budget *mappedfile.Budget
	// Logger receives the messages of the file layer. Default: discard.
	Logger *slog.Logger
}
