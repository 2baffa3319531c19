package txstate

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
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
	// MaxFill is how many empty slots one Append may fill before its record, so that an impossible number does not fill the
	// disk. The limit applies neither to Fill nor to the slots of a first file before its first record. Default 2 000 000.
	MaxFill int64
	// Budget limits the mapped files of a whole store. Default: no limit.
	Budget *mappedfile.Budget
	// Logger receives reports of damage and removals, never a line per record. Default: discard.
	Logger *slog.Logger
}

// withDefaults returns a copy with the defaults filled in, or an error for fields that are wrong.
func (o *Options) withDefaults() (Options, error) {
	var out Options
	if o != nil {
		out = *o
	}
	if out.SegmentSize == 0 {
		out.SegmentSize = DefaultSegmentSize
	}
	if out.MaxFill == 0 {
		out.MaxFill = DefaultSegmentSize / RecordSize
	}
	if out.Logger == nil {
		out.Logger = slog.New(slog.DiscardHandler)
	}
	var errs []error
	if out.SegmentSize < 0 || out.SegmentSize%RecordSize != 0 {
		errs = append(errs, fmt.Errorf("segment size %d: must be a positive multiple of the record's %d bytes",
			out.SegmentSize, RecordSize))
	}
	if out.MaxFill < 0 {
		errs = append(errs, fmt.Errorf("MaxFill %d is negative", out.MaxFill))
	}
	if err := errors.Join(errs...); err != nil {
		return Options{}, remedy.WrongOptions(fmt.Errorf("transaction state table: %w", err))
	}
	return out, nil
}

func (o *Options) queue() *mappedfile.Options {
	return &mappedfile.Options{
		SegmentSize: o.SegmentSize, ReadOnly: o.ReadOnly, Budget: o.Budget,
		Logger: o.Logger,
	}
}
