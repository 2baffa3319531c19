package retention

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// isEmptied reports whether all records of a queue are deleted, so that its files can be removed.
func (r *Retainer) isEmptied(run *expiry, q *consumequeue.Queue, start int64) bool {
	end := q.MaxPhysical()
	return end >= 0 && end <= start && len(q.Segments()) > 0 && !r.needsFiles(run, q)
}

// needsFiles is Store.NeedsFiles with the kept messages, whose queues stay too. A dry run knows which those would be.
func (r *Retainer) needsFiles(run *expiry, q *consumequeue.Queue) bool {
	_, isKept := r.engine.Reader.KeptOf(q)
	if run.spared != nil {
		live := run.spared[reader.NameOf(q)].Spans
		_, end := q.Bounds()
		isKept = len(live) > 0 && live[0].From < end && (isKept || !r.Rules().NoKeptFiles)
	}
	return isKept || r.store.NeedsFiles(q)
}

// sweeps reports whether a run removes the files of a queue. Those of a deleted topic do not wait for the hourly sweep.
func (r *Retainer) sweeps(run *expiry, q *consumequeue.Queue, start int64) bool {
	if run.sweep {
		return r.isEmptied(run, q, start)
	}
	return !r.Rules().KeepQueues && r.store.IsDeleted(q) && r.isEmptied(run, q, start)
}

// tidy frees what is left of deleted topics, apart from a run: after an opening, or if their records went before the deletion.
func (r *Retainer) tidy(ctx context.Context) error {
	if !r.store.HasDeletedTopics() {
		return nil
	}
	r.Lock()
	defer r.Unlock()
	run := new(expiry)
	run.LogStart, _ = r.files.Log.Bounds()
	if !r.Reclaims.Load() {
		return r.shelve(ctx, run)
	}
	if _, err := r.files.Log.DeleteBefore(run.LogStart); err != nil { // see expire
		return err
	}
	return r.sweep(ctx, run)
}

// sweepsForRoom reports whether emptied queues go as soon as a limit needs their room.
func (r *Retainer) sweepsForRoom() bool { return r.Rules().MaxDisk > 0 && !r.Rules().KeepQueues }

// sweepForRoom removes the queues that other rules have emptied, before a limit takes any message. The caller holds the turn.
func (r *Retainer) sweepForRoom(ctx context.Context) error {
	start, _ := r.files.Log.Bounds()
	if !r.sweepsForRoom() || !r.overBudget() || start == r.sweptTo {
		return nil
	}
	return r.expire(ctx, &expiry{sweep: true})
}

// shelve frees the memory of the deleted topics that have neither files nor records. No cut can bring them back.
func (r *Retainer) shelve(ctx context.Context, run *expiry) error {
	var topics []string
	for q := range r.files.Queues.All() {
		if at := r.store.DeletedAt(q.Topic()); at > 0 && at < run.LogStart && len(q.Segments()) == 0 && !r.needsFiles(run, q) {
			topics = append(topics, q.Topic())
		}
	}
	for part := range slices.Chunk(slices.Compact(topics), queueBatch) {
		if err := r.store.Shelve(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

// sweep removes the files of emptied queues, and then the memory of deleted topics.
func (r *Retainer) sweep(ctx context.Context, run *expiry) error {
	if !run.sweep && !r.store.HasDeletedTopics() {
		return nil
	}
	err := r.removeEmptied(ctx, run)
	if err == nil && run.sweep {
		r.sweptTo = run.LogStart
	}
	return errors.Join(err, r.shelve(ctx, run)) // shelve skips the queues that still have files
}

// removeEmptied removes the emptied queues, after saving their next offsets.
func (r *Retainer) removeEmptied(ctx context.Context, run *expiry) error {
	var found []*consumequeue.Queue
	for q := range r.files.Queues.All() {
		if !r.sweeps(run, q, run.LogStart) {
			continue
		}
		if _, end := q.Bounds(); r.files.Ends.Next(q.Topic(), q.ID()) <= end { // else the queue continues after a gap
			found = append(found, q)
			r.files.Ends.Raise(q.Topic(), q.ID(), end)
		}
	}
	if err := r.files.Ends.Save(r.files.FS); err != nil || len(found) == 0 {
		return err
	}
	for _, q := range found {
		var files []mappedfile.SegmentInfo
		err := r.engine.Dispatch.RunTask(ctx, func() error {
			_, end := q.Bounds()
			if !r.isEmptied(run, q, run.LogStart) || r.files.Ends.Next(q.Topic(), q.ID()) != end {
				return nil // there are messages again
			}
			files = q.Segments()
			return q.Retire()
		})
		if err != nil {
			return err
		}
		if len(files) == 0 {
			continue
		}
		run.Queues = append(run.Queues, q.Dir())
		r.gauge.others.Add(-r.queueCost())
		names := make([]string, 0, len(files)+1)
		for _, f := range files {
			run.add(f)
			names = append(names, f.Name)
		}
		r.announce(append(names, q.Dir()))
	}
	return nil
}

// sweepDue reports whether this run removes emptied queues, and then restarts the interval. The caller holds the turn.
func (r *Retainer) sweepDue() bool {
	if r.Rules().KeepQueues || time.Since(r.swept) < sweepEvery {
		return false
	}
	r.swept = time.Now()
	return true
}
