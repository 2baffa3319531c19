package recovery

import (
	"errors"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Parts are the pieces of one store, opened but not recovered. [Start] needs the fields up to Derive, and reads the rest from FS.
//
// Opening a part does not recover it. No part knows enough alone: a queue, for example, cannot tell where the log ends. It also
// lets tools and tests look at a damaged part as it is.
type Parts struct {
	FS         mappedfile.FS
	Log        *commitlog.Log
	Queues     *consumequeue.Table
	Index      *index.Index  // nil: no index is kept
	Tx         *Transactions // nil: the store has no state table
	Derive     *Deriver
	Checkpoint Checkpoint
	Damaged    error // what was wrong with the checkpoint, or nil
	Unclean    bool  // the abort file was there
	// Hint holds the positions of the last clean stop or checkpoint, or nil. [Start] reads them from the store's marker.
	Hint *derive.Positions
	// SizeUnsure is true if the segment size comes from a single file, which may have been cut short.
	SizeUnsure bool
	// Progress is set by [github.com/rocketstore/rocketstore.Open], which has loaded the offsets already. Other callers leave
	// it nil, and a cut then loads the offsets from FS.
	Progress *progress.Tables
}

// Close closes the parts that are not nil, except FS. It records no clean stop, and may be called twice.
func (p *Parts) Close() (err error) {
	if p.Log != nil {
		err = p.Log.Close()
	}
	if p.Queues != nil {
		err = errors.Join(err, p.Queues.Close())
	}
	if p.Index != nil {
		err = errors.Join(err, p.Index.Close())
	}
	if p.Tx != nil && p.Tx.States != nil {
		err = errors.Join(err, p.Tx.States.Close())
	}
	if p.Tx != nil && p.Tx.Redo != nil {
		err = errors.Join(err, p.Tx.Redo.Close())
	}
	return err
}

// logShape returns the current shape of the log. While the first segment exists, a filler may point to the byte before End,
// which must end a record. So if the log ends with a blank, the end of its first record stands in.
func (p *Parts) logShape() ends.LogShape {
	start, end := p.Log.Bounds()
	if start == 0 && end%p.Log.SegmentSize() == 0 {
		if first, err := p.Log.Peek(0); err == nil {
			end = int64(first.Size)
		}
	}
	return ends.LogShape{Start: start, End: end, SegmentSize: p.Log.SegmentSize()}
}

// checkpointed returns the physical offset up to which a running store of ours had synced everything, or 0.
func (p *Parts) checkpointed() int64 {
	if p.Hint == nil || p.Hint.LogEnd >= 0 {
		return 0
	}
	return p.Hint.Dispatched
}

// gapsOf returns the gaps between the segments of a log.
func gapsOf(log *commitlog.Log) []Gap {
	var gaps []Gap
	segments := log.Queue().Segments()
	for i := 1; i < len(segments); i++ {
		if end := segments[i-1].Start + log.SegmentSize(); segments[i].Start != end {
			gaps = append(gaps, Gap{From: end, To: segments[i].Start})
		}
	}
	return gaps
}

// placeOf returns the segment that holds a physical offset, and the position in that file.
func (p *Parts) placeOf(physical int64) (file string, at int64) {
	at = physical % p.Log.SegmentSize()
	return path.Join(derive.CommitLogDir, mappedfile.SegmentName(physical-at)), at
}

// readSegment calls read with the name and the bytes of the segment that begins at start. A fault of the mapping becomes an error.
func readSegment(log *commitlog.Log, start int64, read func(file string, b []byte) error) error {
	v, err := log.Queue().ViewSegment(start)
	if err != nil {
		return err
	}
	defer v.Release()
	return mappedfile.Guard(v.File(), func() error { return read(v.File(), v.Bytes()) })
}
