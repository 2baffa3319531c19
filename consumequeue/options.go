package consumequeue

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// DefaultSegmentSize is the default length of a queue's files in bytes: 300 000 units.
const DefaultSegmentSize = 300_000 * UnitSize

// reserveStep is how many bytes of a sparse file get disk blocks at first: 819 units. It limits the disk space of a short
// queue, which matters with 100 000 queues.
const reserveStep = 16 << 10

// Options configure a [Table]. The zero value, and nil, mean the defaults below.
type Options struct {
	// SegmentSize is the length in bytes of every file of a queue, rounded up to a multiple of [UnitSize]. All queues of
	// a directory share it. Default [DefaultSegmentSize]. Java: mapedFileSizeConsumeQueue, mappedFileSizeConsumeQueue.
	SegmentSize int64
	// ReadOnly opens for reading: nothing is created or changed.
	ReadOnly bool
	// MaxHole is how many units Append may fill when queue offsets are skipped. Default 1 << 20.
	MaxHole int64
	// Budget limits how many files are mapped at a time. Default: no limit.
	Budget *mappedfile.Budget
	// Logger receives reports of filled gaps, and failures that cannot be returned to a caller. Default: discard.
	Logger *slog.Logger
}

// withDefaults returns a checked copy with the defaults filled in.
func (o *Options) withDefaults() (Options, error) {
	opts := *cmp.Or(o, new(Options))
	var errs []error
	if opts.SegmentSize < 0 {
		errs = append(errs, fmt.Errorf("queue segment size %d is negative", opts.SegmentSize))
	}
	if opts.SegmentSize > 1<<40 {
		errs = append(errs, fmt.Errorf("queue segment size %d is greater than 1 TiB", opts.SegmentSize))
	}
	if opts.MaxHole < 0 {
		errs = append(errs, fmt.Errorf("greatest hole of %d units is negative", opts.MaxHole))
	}
	opts.SegmentSize = cmp.Or(opts.SegmentSize, DefaultSegmentSize)
	opts.SegmentSize = (opts.SegmentSize + UnitSize - 1) / UnitSize * UnitSize
	opts.MaxHole = cmp.Or(opts.MaxHole, 1<<20)
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	return opts, remedy.WrongOptions(errors.Join(errs...))
}

// segmentOptions returns the options for the segments of each queue.
func (o *Options) segmentOptions() *mappedfile.Options {
	return &mappedfile.Options{
		SegmentSize: o.SegmentSize, ReadOnly: o.ReadOnly, Reserve: mappedfile.ReserveStep, Step: reserveStep,
		Many: true, Budget: o.Budget, Logger: o.Logger,
	}
}
