package repair

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/batchlog"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// beforeBatch moves a cut back to the head of an atomic batch that it would leave unfinished. Opening would cut that part
// anyway, but without a journal.
func (r *Repair) beforeBatch(ctx context.Context, segs []inspect.Segment, at int64) (int64, error) {
	batches := r.dir.BatchFinder()
	defer batches.Close()
	for _, s := range slices.Backward(segs) {
		if s.Start >= at || s.Length == 0 {
			continue
		}
		var last inspect.Batch
		found := false
		for rec, err := range r.dir.Log(ctx, inspect.LogRange{From: s.Start, To: min(at, s.End())}, func(inspect.Finding) {}) {
			if err == nil && rec.Damaged == "" {
				found = true
				last, err = batches.Of(&rec)
			}
			if err != nil {
				return 0, err
			}
		}
		if last.Found < last.Records || at < last.End {
			return last.Start, nil
		}
		if found {
			break
		}
	}
	return at, nil
}

// cutOffsets takes back the saved consumer offsets of the atomic batches that a cut removes. Their groups then read the
// messages again whose results are lost.
func (p *plan) cutOffsets(ctx context.Context, at int64) error {
	var offsets config.ConsumerOffsets
	_, _ = config.Load[mappedfile.File](p.fsys, &offsets) // a damaged file needs a repair of its own
	saved, _ := offsets.At(systopic.Batch, systopic.BatchGroup, batchlog.NoteQueue)
	if saved <= 0 {
		return nil
	}
	first := saved
	var cut []batchlog.Offset
	for r, err := range p.dir.Log(ctx, inspect.LogRange{From: at}, func(inspect.Finding) {}) {
		if err != nil {
			return err
		}
		if r.Damaged != "" || !batchlog.IsNote(&r.Record) || r.QueueOffset >= saved {
			continue
		}
		first = min(first, r.QueueOffset)
		note, _ := batchlog.DecodeNote(r.Body) // an invalid note has set nothing
		cut = append(cut, note.Offsets...)
	}
	if first == saved {
		return nil
	}
	for _, o := range slices.Backward(cut) {
		undoOffset(&offsets, o)
	}
	offsets.Set(systopic.Batch, systopic.BatchGroup, batchlog.NoteQueue, first)
	content, err := config.Text(&offsets)
	if err != nil {
		return err
	}
	const why = "the groups go back to their offsets before the cut batches"
	p.moveAside(offsets.File(), why)
	p.steps = append(p.steps, Step{Op: Place, File: offsets.File(), content: content, Why: why})
	return nil
}

// undoOffset takes back one offset of a batch, as Store.Truncate does.
func undoOffset(offsets *config.ConsumerOffsets, o batchlog.Offset) {
	switch at, ok := offsets.At(o.Topic, o.Group, o.QueueID); {
	case !ok, at < o.Before && at != o.Offset: // it was removed or set back since
	case o.Before < 0:
		queues, _ := offsets.Table.Get(o.Topic + "@" + o.Group)
		queues.Delete(o.QueueID)
	default:
		offsets.Set(o.Topic, o.Group, o.QueueID, o.Before)
	}
}
