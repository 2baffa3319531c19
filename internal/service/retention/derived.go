package retention

import (
	"context"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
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
		err := r.engine.Dispatch.RunJob(ctx, func() error {
			for _, q := range batch {
				gone, lost, err := r.trimQueue(q, start)
				names, run.Messages = append(names, gone...), run.Messages+lost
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
		err := r.engine.Dispatch.RunJob(ctx, func() (err error) {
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

// trimQueue deletes a queue's files before the start of the log and raises its minimum. It returns the file names and
// the number of queue offsets removed.
func (r *Retainer) trimQueue(q *consumequeue.Queue, start int64) (names []string, gone int64, err error) {
	before, _ := r.store.InLog(q)
	if names, err = q.DeleteBefore(start); err == nil {
		err = q.SetMin(start)
	}
	after, _ := q.Bounds()
	return names, r.store.Unarchived(q, before, after), err
}

func (r *Retainer) indexLength() int64 {
	if files := r.files.Index.Files(); len(files) > 0 {
		return files[0].Size()
	}
	return 0
}

// preview fills out with what a run would delete.
func (r *Retainer) preview(ctx context.Context, run *expiry, out *Result) error {
	add := func(files []mappedfile.SegmentInfo) {
		for _, f := range files {
			out.Files, out.Bytes = append(out.Files, File{f.Name, f.Length}), out.Bytes+f.Length
		}
	}
	out.LogStart, _ = r.files.Log.Bounds()
	err := r.dueFiles(ctx, run, func(f mappedfile.SegmentInfo, _ service.Deletion, counts service.Counts) error {
		out.LogStart = f.Start + r.files.Log.SegmentSize()
		out.Dropped.Add(counts)
		add([]mappedfile.SegmentInfo{f})
		return nil
	})
	if err != nil {
		return err
	}
	for _, f := range r.files.Log.Queue().Segments() { // skip a gap in the log
		if f.Start >= out.LogStart {
			out.LogStart = f.Start
			break
		}
	}
	if err := r.previewQueues(run, out, add); err != nil {
		return err
	}
	if r.files.Index != nil {
		for _, f := range r.files.Index.DeletableBefore(out.LogStart) {
			add([]mappedfile.SegmentInfo{{Name: path.Join(recovery.IndexDir, f.Name), Length: f.Size()}})
		}
	}
	if r.files.Tx == nil {
		return nil
	}
	for _, list := range []func(int64) ([]mappedfile.SegmentInfo, error){r.files.Tx.Redo.DeletableBefore, r.files.Tx.States.DeletableBefore} {
		files, err := list(out.LogStart)
		if err != nil {
			return err
		}
		add(files)
	}
	return nil
}

func (r *Retainer) previewQueues(run *expiry, out *Result, add func([]mappedfile.SegmentInfo)) error {
	for q := range r.files.Queues.All() {
		before, _ := r.store.InLog(q)
		after, err := q.MinFor(out.LogStart)
		if err != nil {
			return err
		}
		out.Messages += r.store.Unarchived(q, before, after)
		if r.sweeps(run, q, out.LogStart) {
			out.Queues = append(out.Queues, q.Dir())
			add(q.Segments())
			continue
		}
		files, err := q.DeletableBefore(out.LogStart)
		if err != nil {
			return err
		}
		add(files)
	}
	return nil
}
