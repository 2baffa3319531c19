package redolog

import (
	"fmt"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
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

// withDefaults returns a copy with the defaults filled in, or an error for a field that is wrong.
func (o *Options) withDefaults() (Options, error) {
	var out Options
	if o != nil {
		out = *o
	}
	if out.SegmentSize == 0 {
		out.SegmentSize = DefaultSegmentSize
	}
	if out.Logger == nil {
		out.Logger = slog.New(slog.DiscardHandler)
	}
	if out.SegmentSize < 0 || out.SegmentSize%UnitSize != 0 {
		return Options{}, remedy.WrongOptions(fmt.Errorf("transaction redo log: segment size %d: must be a positive multiple of the unit's %d bytes",
			out.SegmentSize, UnitSize))
	}
	return out, nil
}

func (o *Options) queue() *mappedfile.Options {
	return &mappedfile.Options{
		SegmentSize: o.SegmentSize, ReadOnly: o.ReadOnly, Budget: o.Budget,
		Logger: o.Logger,
	}
}
