package progress

import (
	"math"

	"github.com/rocketstore/rocketstore/internal/format/ownfile"
)

// All is what [Opening.Unsettled] and [Tables.Settled] return if the saved progress lacks nothing.
const All = math.MaxInt64

// The most bytes at the end of a log in which an opening looks for work that the progress lacks.
const (
	reviewIfUnknown = 1 << 30
	reviewAtMost    = 16 << 30
)

// Opening is what an opening knows about the previous run of a store.
type Opening struct {
	Stop         *ownfile.CleanStop // from the store's marker, or nil
	Unclean      bool
	NoCheckpoint bool // the file is missing, damaged or blank; a repair takes it away
	Skipped      bool // recovery has skipped damage
}

// Unsettled returns the physical offset from which a log may have deliveries that the saved progress lacks, and commits without
// their op messages. The log ends at end.
func (o Opening) Unsettled(end, segmentSize int64) int64 {
	stop, from := o.Stop, Recent(end, segmentSize)
	known := stop != nil && stop.Settled != nil
	closedUnsettled := known && stop.LogEnd >= 0 && *stop.Settled != stop.LogEnd
	switch {
	case !o.Unclean && !closedUnsettled: // RocketMQ too saves its progress when it stops
		from = All
	case !known, *stop.Settled > end: // the log was cut since
	case *stop.Settled == stop.LogEnd: // another program may have written since
		from = max(*stop.Settled, from)
	default:
		from = max(*stop.Settled, (end-reviewAtMost)/segmentSize*segmentSize)
	}
	mayBeRepaired := o.Unclean && o.NoCheckpoint
	if o.Skipped || mayBeRepaired { // the log may have lost op messages
		return min(from, Recent(end, segmentSize))
	}
	return from
}

// Recent is [Opening.Unsettled] for a log whose progress is known to lag, but not by how much.
func Recent(end, segmentSize int64) int64 {
	return max(0, end-reviewIfUnknown) / segmentSize * segmentSize
}

// deliveries tracks which deliveries the files lack. Each field is a physical offset, or All.
type deliveries struct {
	running   int64 // where the log ended before the delivery that is under way
	unsaved   int64 // the first one that the files lack
	sinceCopy int64 // the first one that the save under way lacks
}

// Delivering calls deliver, which stores delayed messages after a physical offset, and sets their progress.
func (p *Tables) Delivering(from int64, deliver func() error) error {
	p.mu.Lock()
	p.deliveries = deliveries{from, min(from, p.deliveries.unsaved), min(from, p.deliveries.sinceCopy)}
	p.mu.Unlock()
	err := deliver()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deliveries.running = All
	return err
}

// Settled returns the physical offset before which the saved progress has all deliveries.
func (p *Tables) Settled() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return min(p.deliveries.unsaved, p.doubted)
}

// Doubt makes the next opening review the log from a physical offset on, because a failed delivery may be stored there.
func (p *Tables) Doubt(from int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.doubted = min(p.doubted, from)
}
