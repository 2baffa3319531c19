package read

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// BatchState is how much of an atomic batch the log holds.
type BatchState string

// The states of a [Batch].
const (
	BatchWhole      BatchState = "whole"
	BatchUnfinished BatchState = "unfinished" // the log ends inside it; opening for writing cuts it
	BatchBroken     BatchState = "broken"     // records are missing, but the rest stays and is served
)

// Batch describes an atomic batch, which Store.NewBatch writes: a head, the messages, and perhaps a trailer with offsets and
// ids. The zero value means no batch.
type Batch struct {
	Start   int64      `json:"start"`         // physical offset of the head
	End     int64      `json:"end,omitempty"` // physical offset after the last record found
	Records int        `json:"records"`       // announced by the head, which does not count itself
	Found   int        `json:"found,omitempty"`
	State   BatchState `json:"state,omitempty"`
}

// String names the batch by its head, and says what it lacks. It returns "" for no batch.
func (b Batch) String() string {
	switch {
	case b == Batch{}:
		return ""
	case b.State == BatchUnfinished, b.State == BatchBroken:
		return fmt.Sprintf("%s batch at %d (%d of %d records)", b.State, b.Start, b.Found, b.Records)
	}
	return fmt.Sprintf("batch at %d", b.Start)
}

// BatchFinder finds the atomic batches of records. It reads only the log, and is fastest for records in log order. It is not
// safe for concurrent use.
type BatchFinder struct {
	log       RecordReader
	looksBack bool  // false if only RocketMQ wrote the store
	next      int64 // physical offset after the previous record, or -1
	last      Batch // the latest batch that begins before next
	storeTime int64 // of last
}

// BatchFinder returns a new finder. Close it when done.
func (d *Dir) BatchFinder() *BatchFinder {
	ours := d.Exists(layout.Marker) || !d.Exists(derive.QueueDir) || d.Stored().Exists(path.Join(derive.QueueDir, names.BatchTopic))
	return &BatchFinder{log: d.RecordReader(), looksBack: ours, next: -1}
}

// Close closes the files of the log.
func (f *BatchFinder) Close() { f.log.Close() }

// Of returns the batch of a record. It returns no batch if the head is lost or deleted, as for a kept record.
func (f *BatchFinder) Of(r *LogRecord) (Batch, error) {
	if r.Archive != "" || IsKept(r) {
		return Batch{}, nil
	}
	if b, done, err := f.log.dir.pushdown.batchOf(r); done {
		return b, err
	}
	if f.looksBack && r.PhysicalOffset != f.next && !f.holds(r) && !batchlog.IsHead(&r.Record) {
		if err := f.lookBack(r); err != nil {
			return Batch{}, err
		}
	}
	return f.ofNext(r)
}

// OfWalk is Of for a caller that leaves out no record after its first.
func (f *BatchFinder) OfWalk(r *LogRecord) (Batch, error) {
	if f.next < 0 || r.Archive != "" || f.log.dir.HasPushdown() {
		return f.Of(r)
	}
	return f.ofNext(r)
}

// ofNext is Of if no head lies between f.last and r.
func (f *BatchFinder) ofNext(r *LogRecord) (b Batch, err error) {
	f.next = r.PhysicalOffset + int64(r.Size)
	switch {
	case r.Damaged != "":
	case batchlog.IsHead(&r.Record):
		err = f.follow(r.PhysicalOffset)
	case f.last.State == BatchUnfinished && !f.holds(r): // a writer went on
		err = f.follow(f.last.Start)
	}
	if f.holds(r) {
		b = f.last
	}
	return b, err
}

func (f *BatchFinder) holds(r *LogRecord) bool {
	return r.PhysicalOffset < f.last.End && r.PhysicalOffset >= f.last.Start && r.StoreTimestamp == f.storeTime
}

// The distances before a record at which the search for its head begins and ends. The longest batch, with its blanks, is shorter.
const (
	firstLookBack = 4 << 10
	lastLookBack  = 1 << 30
)

// lookBack loads the last batch that begins before r with the store time of r. It goes back until that time changes.
func (f *BatchFinder) lookBack(r *LogRecord) error {
	if _, err := f.log.logAt(r.PhysicalOffset); err != nil {
		return err
	}
	floor := f.log.Start()
	if f.next <= r.PhysicalOffset {
		floor = max(floor, f.next)
	}
	from, head := r.PhysicalOffset, int64(-1)
	for back, older := int64(firstLookBack), false; !older && from > floor && back <= lastLookBack; back *= 4 {
		to := from
		from = max(r.PhysicalOffset-back, floor)
		_, err := f.walk(from, func(other *commitlog.Record, _ bool) bool {
			if other.PhysicalOffset >= to {
				return false
			}
			if other.StoreTimestamp != r.StoreTimestamp {
				older = true
			} else if batchlog.IsHead(other) {
				head = other.PhysicalOffset
			}
			return true
		})
		if err != nil {
			return err
		}
		if head >= 0 {
			return f.follow(head)
		}
	}
	return nil
}

// follow loads the batch of a head. A writer may overtake the reading, so a batch that is not whole must look the same twice.
func (f *BatchFinder) follow(head int64) (err error) {
	for before := (Batch{Start: -1}); ; before = f.last {
		if f.last, f.storeTime, err = f.read(head); err != nil || f.last.State == BatchWhole || f.last == before {
			return err
		}
		f.log.Close()
	}
}

func (f *BatchFinder) read(head int64) (b Batch, storeTime int64, err error) {
	var span, intact batchlog.Span // intact ends before any damage
	damaged, err := f.walk(head, func(r *commitlog.Record, skipped bool) bool {
		if r.PhysicalOffset == head {
			span, _ = batchlog.Begin(r)
		} else {
			span.Add(r)
		}
		if !skipped {
			intact = span
		}
		return span.State == batchlog.Unfinished
	})
	if err != nil || span.State == batchlog.None {
		return Batch{}, 0, err
	}
	b = Batch{Start: span.Start, End: span.End, Records: span.Records, Found: span.Found, State: BatchBroken}
	switch {
	case span.State == batchlog.Whole && !damaged:
		b.State = BatchWhole
	case span.State == batchlog.Unfinished && intact.IsCut(span.StoreTime, span.End, damaged && f.mayBeLost(intact.End)):
		b.State = BatchUnfinished
	}
	return b, span.StoreTime, nil
}

// mayBeLost reports whether a power cut may have caused damage at a physical offset. It loses any page after the last checkpoint.
func (f *BatchFinder) mayBeLost(at int64) bool {
	stop := f.log.dir.Marker().Clean
	return !f.log.dir.Clean() && stop != nil && at >= stop.Dispatched
}

// walk yields the intact records that start at or after any physical offset. It reports whether it skipped other bytes than
// blanks to reach one. Unlike [Dir.Log], it keeps its files open, and does not read a segment from its start.
func (f *BatchFinder) walk(at int64, yield func(r *commitlog.Record, skipped bool) bool) (skipped bool, err error) {
	for lost := false; ; {
		l, err := f.log.logAt(at)
		if err != nil {
			return skipped, err
		}
		if l == nil {
			n, listed := storefs.SegmentOf(f.log.segs, at)
			if listed || n >= len(f.log.segs) || f.log.segs[n].Start <= at {
				return skipped, nil
			}
			at, lost = f.log.segs[n].Start, true
			continue
		}
		for l.SeekTo(at); ; {
			if l.Next() || l.readAgain() {
				if skipped = lost; !yield(l.Record(), skipped) {
					return skipped, nil
				}
				continue
			}
			if err := l.Err(); err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
				return skipped, fmt.Errorf("%s: %w", l.Segment.File, err)
			}
			at = l.Segment.End()
			if l.Ending() == commitlog.EndBlank || l.Ending() == commitlog.EndOfSegment {
				break
			}
			lost = true
			if !l.SkipToRecord() {
				break
			}
		}
	}
}

// BatchOf returns the batch of a single record.
func (d *Dir) BatchOf(r *LogRecord) (Batch, error) {
	f := d.BatchFinder()
	defer f.Close()
	return f.Of(r)
}

// EachServed visits the intact ones among some records of d, until visit fails. It stops before an unfinished atomic batch.
func (d *Dir) EachServed(ctx context.Context, records iter.Seq2[LogRecord, error], visit func(*LogRecord) error) error {
	batches := d.BatchFinder()
	defer batches.Close()
	var r LogRecord // declared here, so that it is allocated once
	var err error
	for r, err = range records {
		if err != nil {
			return err
		}
		batch, err := batches.Of(&r)
		if err != nil || batch.State == BatchUnfinished {
			return err
		}
		if r.Damaged != "" {
			continue
		}
		if err := visit(&r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// UnfinishedFinding returns the finding for an unfinished batch, at one of its records.
func UnfinishedFinding(r *LogRecord, b Batch, severity finding.Severity, result string) finding.Finding {
	f := r.Finding(finding.UnfinishedBatch, severity, "the log ends in an %v; %s", b, result)
	f.From, f.To = b.Start, b.End
	return f
}
