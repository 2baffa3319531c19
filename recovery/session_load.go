package recovery

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// loadMarker checks that a session can continue the directory with these parts. It returns the marker that describes them.
func (p *Parts) loadMarker() (*ownfile.Marker, error) {
	if err := CheckPlaces(p.FS, layout.Marker, layout.Ends); err != nil {
		return nil, err
	}
	id, err := derive.Identify(p.FS)
	if err != nil {
		return nil, err
	}
	marker, err := derive.LoadMarker(p.FS)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(derive.CheckVersion(marker), CheckWritable(id)); err != nil {
		return nil, err
	}
	if err := p.matchDialect(id, marker); err != nil {
		return nil, err
	}
	if err := p.matchSizes(id, marker); err != nil {
		return nil, err
	}
	if err := p.Queues.Load(); err != nil {
		return nil, err
	}
	return marker, p.checkNeedsNoStore(marker)
}

// checkNeedsNoStore refuses a directory whose meaning depends on more than the parts.
func (p *Parts) checkNeedsNoStore(marker *ownfile.Marker) error {
	member, err := safefile.Exists(p.FS, layout.MemberIdentity)
	compacted, unlisted := compactlog.Topics(p.FS)
	switch {
	case member:
		return fmt.Errorf("%s: the store is a member of a group; open it with package replicated", layout.MemberIdentity)
	case marker.Log != nil:
		return fmt.Errorf("%s: the log lies in other directories; use rocketstore.Open", layout.Marker)
	case marker.HasCatalog || p.Queues.Lookup(names.CatalogTopic, 0) != nil || len(compacted) > 0:
		return fmt.Errorf("%s: the store has removals, values or compacted topics; use rocketstore.Open", layout.Marker)
	}
	return cmp.Or(err, unlisted)
}

// matchDialect compares the dialect and the kind of transactions with the directory's, and puts them into the marker.
func (p *Parts) matchDialect(id *derive.Identity, marker *ownfile.Marker) error {
	d := p.Derive.Dialect
	if err := derive.CheckLine(id, marker, d.Name); err != nil {
		return err
	}
	stateTable, known := derive.ShownEngine(id, marker)
	needsTx := stateTable || d.HasStateTable
	switch {
	case needsTx && p.Tx == nil:
		return errors.New("the store keeps transactions in a state table; set Parts.Tx")
	case p.Tx != nil && known && !stateTable:
		return errors.New("the store keeps transactions as half messages; leave Parts.Tx nil")
	case p.Tx != nil:
		marker.TransactionEngine = derive.StateTableEngine
	}
	if shown, err := derive.DialectOf(id, d.Name); err == nil && shown.IndexesTags && !d.IndexesTags {
		return errors.New("the store is one of RocketMQ 5.5; set IndexesTags and KeepsDispatched in the dialect")
	}
	marker.Dialect, marker.Since55 = d.Name, d.IndexesTags
	return nil
}

// matchSizes compares the file sizes with the directory's, and puts them into the marker. Otherwise recovery would take a smaller
// file for one that was cut short, and extend it.
func (p *Parts) matchSizes(id *derive.Identity, marker *ownfile.Marker) (err error) {
	match := func(dir, option string, asked, shown int64) int64 {
		if shown != 0 && shown != asked {
			err = errors.Join(err, fmt.Errorf("%s: opened with %s %d, but the store has %d; use that value", dir, option, asked, shown))
		}
		return asked
	}
	marker.SegmentSize = match(derive.CommitLogDir, "SegmentSize", p.Log.SegmentSize(), id.CommitLog.Or(marker.SegmentSize))
	marker.QueueSegmentSize = match(QueueDir, "SegmentSize", p.Queues.SegmentSize(), id.Queue.Or(marker.QueueSegmentSize))
	if p.Tx != nil {
		marker.StateSegmentSize = match(derive.StateTableDir, "SegmentSize", p.Tx.States.SegmentSize(), id.StateTable.Or(marker.StateSegmentSize))
		marker.RedoSegmentSize = match(derive.RedoLogDir, "SegmentSize", p.Tx.Redo.SegmentSize(), id.Redo.Or(marker.RedoSegmentSize))
	}
	if p.Index != nil {
		shape := p.Index.Shape()
		match(IndexDir, "Slots", int64(shape.Slots), int64(cmp.Or(id.IndexSlots, marker.IndexSlots)))
		match(IndexDir, "Entries", int64(shape.Entries), int64(cmp.Or(id.IndexEntries, marker.IndexEntries)))
		marker.IndexSlots, marker.IndexEntries = shape.Slots, shape.Entries
	}
	return err
}

// loadStop reads what the last writer has left for recovery. levels is Options.DelayLevels.
func (p *Parts) loadStop(marker *ownfile.Marker, levels string) (err error) {
	p.Derive.Next = derive.NextOffsets{} // recovery fills it from the saved ends
	p.Hint = derive.PositionsOf(p.FS, marker.Clean)
	if p.Checkpoint, p.Damaged, err = ReadCheckpoint(p.FS); err != nil {
		return err
	}
	if p.Unclean, err = Aborted(p.FS); err != nil {
		return err
	}
	from := derive.LevelSources{Asked: levels, Saved: marker.DelayLevels, Default: p.Derive.Levels.String()}
	if p.Hint != nil {
		from.SavedFrom = p.Hint.Dispatched
	}
	if from.Shown, err = p.rules().StoredDelays(p.FS, p.Log, p.Queues); err != nil {
		return err
	}
	return p.rules().LearnLevels(from)
}

// resumeEnds makes each queue continue after the offsets that it has given out, even if their messages have expired or are lost.
// After a loss that includes what groups have read, because the session's clean stop hides the loss from the next opening.
func (p *Parts) resumeEnds(r *Report) error {
	table := p.queueEnds()
	table.Apply(p.Queues)
	troubled := r.Unclean || len(r.Warnings) > 0
	if troubled && r.LogEnd > 0 {
		var offsets config.ConsumerOffsets
		_, _ = config.Load(p.FS, &offsets) // a store reports a damaged file
		evidence := ends.NewEvidence(table, ends.Losses{Troubled: true, LogGone: r.LogStart})
		evidence.AddOffsets(&offsets)
		evidence.Raise(p.Queues)
	}
	gap, err := table.Record(p.Queues)
	if err != nil || !gap {
		return err
	}
	if err := table.Save(p.FS); err != nil {
		return err
	}
	return p.Log.LeaveFirstSegment()
}
