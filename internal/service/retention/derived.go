package retention

import (
	"context"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// queueBatch is how many queues the dispatch goroutine trims before it returns to new records.
const queueBatch = 64

// trimDerived trims the derived files to the start of the log: queues first, the state table last.
func (r *Retainer) trimDerived(ctx context.Context, run *expiry) error {
	start := run.LogStart
	for batch := range slices.Chunk(slices.Collect(r.files.Queues.All()), queueBatch) {
		var names []string
		err := r.engine.Dispatch.RunTask(ctx, func() error {
			for _, q := range batch {
				gone, err := r.trimQueue(run, q, start)
				names = append(names, gone...)
				if err != nil {
					return err
				}
			}
			return nil
		})
		r.recordDeleted(run, names, r.files.Queues.SegmentSize())
		if err != nil {
			return err
		}
		for _, q := range batch {
			_ = r.engine.Reader.RepairMin(q) // a reader tries again, and gets the error
		}
	}
	type step struct {
		length int64
		delete func(logStart int64) ([]string, error)
	}
	var steps []step
	if r.files.Index != nil {
		steps = append(steps, step{r.indexLength(), r.files.Index.DeleteBefore})
	}
	if r.files.Tx != nil {
		steps = append(steps, step{r.files.Tx.Redo.SegmentSize(), r.files.Tx.Redo.DeleteBefore}, step{r.files.Tx.States.SegmentSize(), r.files.Tx.States.DeleteBefore})
	}
	for _, do := range steps {
		var names []string
		err := r.engine.Dispatch.RunTask(ctx, func() (err error) {
			names, err = do.delete(start)
			return err
		})
		r.recordDeleted(run, names, do.length)
		if err != nil {
			return err
		}
	}
	return nil
}

// trimQueue deletes a queue's files before the start of the log and raises its minimum. It returns the file names.
func (r *Retainer) trimQueue(run *expiry, q *consumequeue.Queue, start int64) (names []string, err error) {
	r.countLoss(run, q, func() {
		names, err = q.DeleteBefore(start)
		if err == nil {
			err = q.SetMin(start)
		}
	})
	return names, err
}

// countLoss calls raise, and adds to the result the messages of a queue that consumers lose by it.
func (r *Retainer) countLoss(run *expiry, q *consumequeue.Queue, raise func()) {
	before, _ := r.store.InLog(q)
	raise()
	after, _ := r.store.InLog(q)
	run.Messages += r.store.Unarchived(q, before, after)
}

func (r *Retainer) indexLength() int64 {
	if files := r.files.Index.Files(); len(files) > 0 {
		return files[0].Size()
	}
	return 0
}

// preview fills the result of a run with the segments and kept files that a plan would delete.
func (p *plan) preview(run *expiry) error {
	gone := slices.Concat(p.rewrites...)
	for _, f := range p.files.Kept.List().Files {
		if now, stays := p.list.FileAt(f.From); !stays || slices.Contains(gone, now) {
			run.add(mappedfile.SegmentInfo{Name: f.Name(), Length: f.Size()})
		}
	}
	for q, span := range p.taken() {
		run.Messages += p.store.Unarchived(q, span.From, span.To)
	}
	run.spared = p.queues
	for _, f := range p.goes {
		d := p.deletion(run, p.endOf(f))
		if !run.mayDelete(1) {
			break
		}
		if stays, err := p.keeps(run, d); stays {
			return err
		}
		run.Dropped.Add(p.lostWith(f, !p.mayKeep), 1)
		run.LogStart, run.segments = d.Before, run.segments+1
		run.add(f)
	}
	return nil
}

// preview fills the result of a run with what it would delete.
func (r *Retainer) preview(ctx context.Context, run *expiry) error {
	run.LogStart, _ = r.files.Log.Bounds()
	defer r.previewLeaving(run)()
	if err := r.pass(ctx, run); err != nil {
		return err
	}
	for _, f := range r.files.Log.Queue().Segments() { // skip a gap in the log
		if f.Start >= run.LogStart {
			run.LogStart = f.Start
			break
		}
	}
	if err := r.previewQueues(run); err != nil {
		return err
	}
	if r.files.Index != nil {
		for _, f := range r.files.Index.DeletableBefore(run.LogStart) {
			run.add(mappedfile.SegmentInfo{Name: path.Join(recovery.IndexDir, f.Name), Length: f.Size()})
		}
	}
	if r.files.Tx == nil {
		return nil
	}
	for _, list := range []func(int64) ([]mappedfile.SegmentInfo, error){r.files.Tx.Redo.DeletableBefore, r.files.Tx.States.DeletableBefore} {
		files, err := list(run.LogStart)
		if err != nil {
			return err
		}
		run.add(files...)
	}
	return nil
}

func (r *Retainer) previewQueues(run *expiry) error {
	for q := range r.files.Queues.All() {
		before, _ := r.store.InLog(q)
		after, err := q.MinFor(run.LogStart)
		if err != nil {
			return err
		}
		inLog, _ := q.Bounds()
		if live, ok := run.spared[reader.NameOf(q)]; ok {
			after = min(after, live.First)
		}
		run.Messages += r.store.Unarchived(q, max(before, inLog), after)
		if r.sweeps(run, q, run.LogStart) {
			run.Queues = append(run.Queues, q.Dir())
			run.add(q.Segments()...)
			continue
		}
		files, err := q.DeletableBefore(run.LogStart)
		if err != nil {
			return err
		}
		run.add(files...)
	}
	return nil
}
