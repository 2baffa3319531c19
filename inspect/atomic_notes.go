package inspect

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/batchlog"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// ApplyBatchOffsets brings offsets, as loaded from the store's file, up to date like opening does. It sets the offsets of the
// atomic batches that were committed after the file was saved. It skips damaged notes, which [Dir.Check] reports.
func (d *Dir) ApplyBatchOffsets(ctx context.Context, offsets *config.ConsumerOffsets) error {
	next, _ := offsets.At(systopic.Batch, systopic.BatchGroup, batchlog.NoteQueue)
	batches := d.BatchFinder()
	defer batches.Close()
	if !batches.looksBack {
		return nil
	}
	apply := func(r *commitlog.Record) {
		note, _ := batchlog.DecodeNote(r.Body)
		for _, o := range note.Offsets {
			progress.Apply(offsets, o)
		}
		next = r.QueueOffset + 1
		offsets.Set(systopic.Batch, systopic.BatchGroup, batchlog.NoteQueue, next)
	}
	from, ok, err := d.unsavedNotesFrom(next)
	if !ok || err != nil {
		return err
	}
	d.walkLog(ctx, LogRange{From: from}, func(Finding) {}, func(r *LogRecord, failed error) bool {
		if err = failed; err != nil || r.Damaged != "" || !batchlog.IsNote(&r.Record) || r.QueueOffset < next {
			return err == nil
		}
		var b Batch
		if b, err = batches.Of(r); err == nil && b.State != BatchUnfinished {
			apply(&r.Record)
		}
		return err == nil
	})
	return err
}

// unsavedNotesFrom returns a physical offset at or before the note with the queue offset next, or false if there can be none.
func (d *Dir) unsavedNotesFrom(next int64) (from int64, ok bool, err error) {
	segs, err := d.stored().queueSegments(queueDir, systopic.Batch, batchlog.NoteQueue)
	if err != nil {
		return 0, false, err
	}
	if len(segs) > 0 {
		u, found, err := d.UnitAt(systopic.Batch, batchlog.NoteQueue, max(next, segs[0].Start/consumequeue.UnitSize))
		if err != nil || found && u.IsFiller() {
			return 0, true, err
		}
		if found && u.Valid() {
			return u.PhysicalOffset, true, nil
		}
	}
	if d.Clean() || !d.exists(config.MarkerFile) {
		return 0, false, nil
	}
	if stop := d.note().Clean; stop != nil { // the note may have no unit yet
		return stop.Dispatched, stop.LogEnd < 0, nil
	}
	return 0, true, nil
}

// checkBatch reports what is wrong with an atomic batch at its head, and with a note. It returns true for the records of an
// unfinished batch, which need no units and no index entries.
func (c *checker) checkBatch(r *LogRecord) (unfinished bool, err error) {
	c.checkTimerNote(r)
	c.checkCatalogRecord(r)
	b, err := c.batches.ofWalk(r)
	if err != nil || string(r.Topic) != systopic.Batch {
		return b.State == BatchUnfinished, err
	}
	f := Finding{Kind: BadBatchRecord, Severity: Warning}
	switch {
	case batchlog.IsNote(&r.Record):
		if _, err := batchlog.DecodeNote(r.Body); err != nil {
			f.Text = fmt.Sprintf("the record at %d is %v", r.PhysicalOffset, err)
		}
	case !batchlog.IsHead(&r.Record):
		f.Text = fmt.Sprintf("the record at %d has the topic %s, but is neither a head nor a note", r.PhysicalOffset, systopic.Batch)
	case b.State == BatchUnfinished:
		f = b.unfinished(c.stats.lagSeverity(), "opening the store for writing cuts it")
		if !c.stats.Clean {
			f.Text += ", unless a running writer finishes it"
		}
	case b.State == BatchBroken:
		f.Kind, f.From, f.To, f.Text = BrokenBatch, b.Start, b.End, b.String()+": damage or other records interrupt it, and its messages are served"
	}
	if f.Text != "" {
		f.File, f.Offset = r.place()
		c.out.report(f)
	}
	return b.State == BatchUnfinished, nil
}

// unfinished returns the finding for an unfinished batch, without its place.
func (b Batch) unfinished(severity Severity, result string) Finding {
	return Finding{Kind: UnfinishedBatch, Severity: severity, From: b.Start, To: b.End, Text: fmt.Sprintf("the log ends in an %v; %s", b, result)}
}

// followBatch adds the step for a message that was stored in an atomic batch.
func (w *tracer) followBatch(context.Context) error {
	r := &w.copies[0]
	switch b, err := w.dir.batchOf(r); {
	case err != nil || b == Batch{}:
		return err
	case b.State == BatchUnfinished:
		return w.stepAt(r, "batch", StepWaiting, "in the %v: no consumer gets it, and opening cuts it unless a running writer finishes it", b)
	case b.State == BatchBroken:
		return w.stepAt(r, "batch", StepNote, "in the %v: its messages are served although others are missing", b)
	default:
		return w.stepAt(r, "batch", StepOK, "in the %v, which has all its %d records", b, b.Records)
	}
}
