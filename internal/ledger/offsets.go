package ledger

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/batchlog"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// CatchUp applies the dispatched notes that the groups' offsets lack, in order. Dispatch calls it, so it mends nothing.
func (l *Ledger) CatchUp() error {
	q, progress := l.notes(), l.store.Progress()
	if q == nil {
		return nil
	}
	for {
		next := progress.NextNote()
		first, end := q.Bounds()
		at := max(next, first)
		if at >= end {
			return nil
		}
		note, err := l.noteAt(q, at, l.store.Reader().ReadUnit)
		if err != nil {
			return err
		}
		progress.ApplyNote(next, at+1, note.Offsets)
	}
}

// Resume is CatchUp after recovery. It includes the notes that a full disk keeps out of their queue. If the log has lost
// notes, it makes sure that new ones count.
func (l *Ledger) Resume() error {
	rd, progress := l.store.Reader(), l.store.Progress()
	if err := l.CatchUp(); err != nil {
		return err
	}
	notes, err := l.notesFrom(rd.Dispatched())
	if err != nil {
		return err
	}
	_, end := rd.QueueBounds(systopic.Batch, batchlog.NoteQueue)
	for _, n := range notes {
		if next := progress.NextNote(); n.number >= next {
			progress.ApplyNote(next, n.number+1, n.Offsets)
		}
		end = max(end, n.number+1)
	}
	if next := progress.NextNote(); next > end {
		if start, _ := rd.Bounds(); end > 0 || start == 0 { // else retention may have taken them all
			l.logger.Warn("the log has lost batches whose consumer offsets were saved; their groups may be ahead", "batches", next-end)
		}
		progress.ApplyNote(next, end, nil)
	}
	return nil
}

// ShowOffsets returns once the groups have the offsets of a committed draft. Usually it need not wait for dispatch.
func (d *Draft) ShowOffsets(ctx context.Context) {
	if !d.hasNote() {
		return
	}
	store, note := d.ledger.store, d.last()
	progress := store.Progress()
	_ = store.Reader().Unstage(note.PhysicalOffset) // after a failure the log refuses the next put
	if progress.ApplyNote(note.QueueOffset, note.QueueOffset+1, d.Offsets); len(d.Offsets) == 0 || progress.NextNote() > note.QueueOffset {
		return
	}
	_ = store.WaitReadable(context.WithoutCancel(ctx))         // earlier notes go first
	if next := progress.NextNote(); next <= note.QueueOffset { // dispatch is stalled, but the caller must not repeat its work
		progress.ApplyNote(next, next, d.Offsets)
	}
}

// Undo sets the groups back, so that they repeat the work whose results are cut.
func (l *Ledger) Undo(cut service.Cut) error {
	if l.notes() == nil {
		return nil
	}
	notes, err := l.notesFrom(cut.Offset)
	if err != nil {
		return err
	}
	progress := l.store.Progress()
	for _, n := range slices.Backward(notes) {
		for _, o := range n.Offsets {
			end := cut.QueueEnd(o.Topic, o.QueueID)
			switch at, ok := progress.Offset(o.Topic, o.Group, o.QueueID); {
			case !ok, at < o.Before && at != o.Offset: // it was removed or set back since
			case o.Before < 0:
				progress.RemoveOffset(o.Topic, o.Group, o.QueueID)
			default:
				progress.SetOffset(o.Topic, o.Group, o.QueueID, min(o.Before, end))
			}
		}
	}
	return nil
}

// notesFrom reads the log from a physical offset to its end or to damage, and returns its notes without their ids.
func (l *Ledger) notesFrom(offset int64) (notes []storedNote, err error) {
	log := l.store.Reader().NewReader(offset)
	defer log.Close()
	for {
		r, err := log.Next()
		if r != nil {
			err = log.Guard(func() error {
				if !batchlog.IsNote(r) {
					return nil
				}
				n, err := decode(r)
				n.IDs = nil
				notes = append(notes, n)
				return err
			})
		}
		if err = l.skipDamage(log.Offset(), err); r == nil || err != nil {
			return notes, err
		}
	}
}
