package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// Warning describes a problem that did not stop recovery.
type Warning struct {
	Kind   string // such as "torn tail"; docs/tools/recovery.md lists them
	File   string // path in the store, or ""
	Offset int64  // in that file
	From   int64  // physical range, where the kind has one
	To     int64
	Text   string
	// Refused is set if a read-only opening warns of something that an opening for writing refuses.
	Refused *RefusedError `json:"-"`
}

// RefusedError reports why a store was not opened for writing. Nothing was changed.
type RefusedError struct {
	Kind   string // as in a [Warning]
	File   string // path in the store
	Offset int64  // in that file
	Text   string // the problem and the ways out
	Err    error  // the damage itself, or nil

	advice error // Text as a value; may be nil
}

// refuse returns a refusal whose text holds advice.
func refuse(kind, file string, offset int64, format string, args ...any) *RefusedError {
	text := remedy.Errorf(format, args...)
	return &RefusedError{Kind: kind, File: file, Offset: offset, Text: text.Error(), advice: text}
}

// TextFor returns Text with the ways out as storectl commands for a store.
func (e *RefusedError) TextFor(s remedy.Store) string {
	if e.advice == nil {
		return e.Text
	}
	return s.ErrorText(e.advice)
}

// As lets [errors.As] reach the ways out, which are not part of Err.
func (e *RefusedError) As(target any) bool { return errors.As(e.advice, target) }

func (e *RefusedError) Error() string {
	return fmt.Sprintf("not opened for writing: %s: %s: offset %d: %s", e.Kind, e.File, e.Offset, e.Text)
}

// Unwrap returns the underlying damage.
func (e *RefusedError) Unwrap() error { return e.Err }

// Gap is a run of missing segments in the log: physical offsets from From up to To are gone.
type Gap struct{ From, To int64 }

// Lost is a range of queue offsets whose records were in a gap or past the end of the log.
type Lost struct {
	Topic        string
	QueueID      int32
	From, To     int64 // the first and the last queue offset that is lost
	NextReadable int64 // the next one that can be read, or the end of the queue
}

// Report describes what opening a store found and did.
type Report struct {
	Unclean     bool   // the abort file was there
	Trusted     bool   // this library stopped the store cleanly, so no walk was needed
	Start       int64  // physical offset where the walk began
	Reason      string // why the walk began there
	Records     int64  // walked
	Bytes       int64  // of the records walked
	Dispatched  int64  // records replayed into the derived structures
	LogStart    int64  // first byte of the log
	LogEnd      int64  // offset after the last record
	LastRecord  int64  // physical offset of the last record, -1: unknown or none
	TruncatedAt int64  // where nonzero bytes were cut off the log, or -1
	CutBytes    int64  // from TruncatedAt to the last nonzero byte
	Gaps        []Gap
	Lost        []Lost
	LackedUnits bool // the queues lacked units of walked records, so they may not show all lost messages
	Warnings    []Warning
	Planning    time.Duration // walk and decision
	Replaying   time.Duration // cuts and replay
}

func (r *Report) warn(w Warning) { r.Warnings = append(r.Warnings, w) }

// Change is one thing that recovery would do to a file or folder of the store.
type Change struct {
	File string // path in the store
	What string
}

// Changes lists the files that [Run] would change, except those that every opening writes: abort, lock, checkpoint
// and config/rocketstore.json. It reads the log again to find the queue units that would be rewritten.
func (d *Decision) Changes(ctx context.Context, p *Parts) ([]Change, error) {
	if d.Refused != nil {
		return nil, nil
	}
	changes := d.fillerChanges(p)
	if d.Trusted {
		return changes, nil
	}
	add := func(file, format string, args ...any) {
		changes = append(changes, Change{file, fmt.Sprintf(format, args...)})
	}
	if d.deleted.unsaved || len(d.deleted.undone) > 0 {
		add(layout.DeletedTopics, "updated")
	}
	if err := d.logChanges(p, add); err != nil {
		return nil, err
	}
	for _, n := range p.Queues.Notices() {
		switch {
		case d.dropDerived:
		case n.Kind == mappedfile.ShortSegment:
			add(n.File, "padded with zeros, or removed if it holds no unit")
		case n.Kind == mappedfile.EmptySegment:
			add(n.File, "removed: it is empty")
		}
	}
	for _, q := range d.queues {
		if len(q.dangling) > 0 {
			add(q.queue.Dir(), "%s", formatUnits(q.dangling, "becomes a filler", "become fillers"))
		}
		switch _, found := q.queue.Bounds(); {
		case d.dropDerived:
			add(q.queue.Dir(), "removed")
		case q.rebuild && q.end == 0:
			add(q.queue.Dir(), "its files are removed and rebuilt from the log")
		case q.end < found:
			add(q.queue.Dir(), "cut at unit %d (byte %d); it has %d", q.end, q.end*consumequeue.UnitSize, found)
		case q.queue.Untidy():
			add(q.queue.Dir(), "zeroed after unit %d (byte %d)", q.end, q.end*consumequeue.UnitSize)
		default:
			for i, s := range q.queue.Segments() {
				if i > 0 && q.cut && s.Start >= q.end*consumequeue.UnitSize {
					add(s.Name, "removed: it lies past the end of the queue")
				}
			}
		}
	}
	for _, c := range d.addedUnits {
		add(c.File, "%s", c.What)
	}
	err := d.unitChanges(ctx, p, add)
	switch {
	case d.dropDerived && p.Index != nil && len(p.Index.Files()) > 0:
		add(IndexDir, "its files are removed")
	case d.indexFrom < d.LogEnd:
		add(IndexDir, "rebuilt from physical offset %d on", d.indexFrom)
	case d.indexProof != nil && d.indexProof.Changed:
		add(IndexDir, "cut back to the last checkpoint, at physical offset %d", d.indexProof.Header.EndOffset)
	}
	if p.Tx != nil {
		d.transactionChanges(p, add)
	}
	return changes, err
}

// fillerChanges lists the queues whose last fillers are cut or rewritten. The store does that after the replay, once it has
// saved the next offsets.
func (d *Decision) fillerChanges(p *Parts) (changes []Change) {
	for _, pl := range d.queues {
		if pl.rebuild || d.dropDerived || pl.walkedEnd >= pl.end {
			continue
		}
		tail, err := p.rules().TailOf(pl.queue, pl.end, pl.end)
		if end := max(pl.walkedEnd, tail.End); err == nil && end < pl.end {
			what := rangeWithVerb("unit", end, pl.end-1, "is a filler", "are fillers") + " at the end; cut"
			changes = append(changes, Change{pl.queue.Dir(), what})
		}
		if u, err := pl.queue.Get(tail.End - 1); err == nil && u == consumequeue.Filler() && u != tail.Filler {
			changes = append(changes, Change{pl.queue.Dir(), "the fillers at its end are rewritten"})
		}
	}
	return changes
}

// transactionChanges lists the changes to the redo log and the state table.
func (d *Decision) transactionChanges(p *Parts, add func(file, format string, args ...any)) {
	_, end := p.Tx.Redo.Bounds()
	switch {
	case d.dropDerived:
		add(path.Dir(txstate.Dir), "its files are removed")
		return
	case d.redoCut < end:
		add(redolog.Dir, "cut at unit %d (byte %d); it has %d", d.redoCut, d.redoCut*redolog.UnitSize, end)
	case d.redoLacks:
		add(redolog.Dir, "units from %d on added", d.redoCut)
	}
	if d.rebuildStates {
		add(txstate.Dir, "rebuilt from the redo log and the messages")
	}
}

// logChanges lists the changes to the segments of the log.
func (d *Decision) logChanges(p *Parts, add func(file, format string, args ...any)) error {
	segments := p.Log.Queue().Segments()
	for i, s := range segments {
		kept := s.Start == d.LogEnd && i > 0 && segments[i-1].Start+p.Log.SegmentSize() != d.LogEnd // first segment after a gap
		switch end := s.Start + p.Log.SegmentSize(); {
		case s.Start >= d.LogEnd && !kept:
			add(s.Name, "removed: it lies past the end of the log")
		case s.Length < p.Log.SegmentSize():
			add(s.Name, "extended from %d to %d bytes", s.Length, p.Log.SegmentSize())
		case d.TruncatedAt >= s.Start && d.TruncatedAt < end:
			dirtyEnd, err := p.Log.Queue().NonZeroEnd(s.Start, d.TruncatedAt)
			if err != nil {
				return err
			}
			if dirtyEnd > d.TruncatedAt { // otherwise only later segments are cut
				add(s.Name, "zeroed from byte %d on", d.TruncatedAt-s.Start)
			}
		}
	}
	aside := path.Join(derive.KeepDir(p.FS), derive.CommitLogDir)
	switch {
	case d.keep.End <= d.LogEnd:
	case d.keep.Records > 0:
		add(aside, "created to keep %d records of %d bytes that are cut", d.keep.Records, d.keep.Bytes)
	default:
		add(aside, "created to keep the bytes that are cut")
	}
	for _, h := range d.damaged {
		add(h.why.File, "%d bytes from byte %d on are overwritten with filler records", h.to-h.from, h.from%p.Log.SegmentSize())
		add(aside, "created to keep these bytes")
	}
	return nil
}

// unitChanges lists the queues whose units the replay rewrites or turns into fillers.
func (d *Decision) unitChanges(ctx context.Context, p *Parts, add func(file, format string, args ...any)) error {
	if d.dropDerived {
		return nil
	}
	ends := make(map[*consumequeue.Queue]int64, len(d.queues))
	for _, q := range d.queues {
		ends[q.queue] = q.end
	}
	told := make(map[*consumequeue.Queue]bool)
	ext := &derive.Extensions{FS: p.FS}
	compare := func(pl derive.Placement) error {
		q := p.Queues.LookupBytes(pl.Topic, pl.QueueID)
		if q == nil || told[q] || pl.QueueOffset >= ends[q] || pl.Unit.PhysicalOffset < d.recreated[names.Queue{Topic: q.Topic(), ID: q.ID()}] {
			return nil
		}
		if u, err := q.Get(pl.QueueOffset); err == nil && !p.rules().SameUnit(u, pl.Unit, q, ext) {
			told[q] = true
			add(q.Dir(), "unit %d (byte %d), and maybe more, compared with its record and rewritten if it is wrong", pl.QueueOffset, pl.QueueOffset*consumequeue.UnitSize)
		}
		return nil
	}
	err := p.eachRecord(d.replayFrom, d.LogEnd, func(r *commitlog.Record) error { return cmp.Or(ctx.Err(), p.rules().Units(r, compare)) })
	if err != nil {
		return err
	}
	if d.mayLoseJobs {
		add(layout.Skipped, "updated")
	}
	if len(d.damaged) > 0 {
		for _, l := range slices.Concat(d.Lost, d.lostOwn) {
			add(path.Join(QueueDir, names.Queue{Topic: l.Topic, ID: l.QueueID}.String()), "%s skipped",
				rangeWithVerb("unit", l.From, l.To, "becomes a filler if its record is", "become fillers if their records are"))
		}
	}
	return nil
}

// Cut returns the number of whole records and of bytes that are cut off the log.
func (d *Decision) Cut() (records, bytes int64) {
	if d.TruncatedAt < 0 {
		return 0, 0
	}
	return d.keep.Records, d.CutBytes
}

// rangeText formats an inclusive range: "unit 3" or "units 3 to 5".
func rangeText(thing string, from, to int64) string {
	if from == to {
		return fmt.Sprintf("%s %d", thing, from)
	}
	return fmt.Sprintf("%ss %d to %d", thing, from, to)
}

// rangeWithVerb is rangeText followed by the singular or plural verb.
func rangeWithVerb(thing string, from, to int64, one, many string) string {
	if from == to {
		return rangeText(thing, from, to) + " " + one
	}
	return rangeText(thing, from, to) + " " + many
}

// formatUnits formats a nonempty ascending list of units, followed by the singular or plural verb.
func formatUnits(units []int64, one, many string) string {
	first, last := units[0], units[len(units)-1]
	if n := int64(len(units)); n <= last-first { // not consecutive
		return fmt.Sprintf("%d units from %d to %d %s", n, first, last, many)
	}
	return rangeWithVerb("unit", first, last, one, many)
}
