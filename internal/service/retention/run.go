package retention

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Result is the root package's Expired.
type Result struct {
	LogStart      int64
	Files         []File
	Queues        []string
	Bytes         int64
	Messages      int64
	Kept, Dropped service.Counts
	KeptFor       string
}

// add counts files as deleted.
func (r *Result) add(files ...mappedfile.SegmentInfo) {
	for _, f := range files {
		r.Files = append(r.Files, File{f.Name, f.Length})
		r.Bytes += f.Length
	}
}

// File is a deleted file.
type File struct {
	Name  string
	Bytes int64
}

// expiry is one run of deletion.
type expiry struct {
	due       func(f mappedfile.SegmentInfo, total int64) service.Urgency // total is the length of f and all later segments
	files     int                                                         // limit on log segments, or 0
	step      int                                                         // the same, for a run that also moves nothing from later segments
	pause     time.Duration                                               // between two segments
	sweep     bool                                                        // also remove the empty queues of live topics
	asked     bool                                                        // by Store.Expire: trim and count completely
	dry       bool                                                        // change nothing
	agreed    bool                                                        // the group has already agreed on the deletion
	frugal    bool                                                        // delete only what needs no copy
	moves     bool                                                        // what is pending may be written again at the end of the log
	movesJobs bool                                                        // that includes jobs
	maxAge    time.Duration                                               // 0 for that of the rules
	left      bool                                                        // the log has left its only segment for this run
	paused    bool                                                        // the last pass over the segments has ended early, to move only a part at a time
	tight     int64                                                       // see service.Deletion
	moved     int64                                                       // SizeWatch.Moved before the run

	caughtUp     bool            // no group needs the segment for which the run has stopped any more
	keptForGroup bool            // KeptFor names a consumer group
	unconsumed   *unconsumedMark // nil without the rule
	Result
}

func nothingDue(mappedfile.SegmentInfo, int64) service.Urgency { return service.NotDue }

// expire performs a run. The caller holds the turn.
func (r *Retainer) expire(ctx context.Context, run *expiry) (err error) {
	defer func() { r.unfinished.Store(inuse.Is(err)) }()
	full := r.lacksRoom()
	errs := []error{r.deleteLog(ctx, run)}
	if full && len(run.Files) > 0 && !r.Rules().KeepQueues {
		run.sweep = true
	}
	if run.left && len(run.Files) > 0 {
		r.leftAt = r.files.Log.Queue().Written()
	}
	run.LogStart, _ = r.files.Log.Bounds()
	// A segment that could not be removed returns at the next opening, and then needs its units and keys.
	if _, err := r.files.Log.DeleteBefore(run.LogStart); err != nil {
		return cmp.Or(errs[0], err)
	}
	if run.asked || r.unfinished.Load() || run.LogStart != r.trimmedTo {
		err := r.trimDerived(ctx, run)
		if err == nil {
			r.trimmedTo = run.LogStart
		}
		errs = append(errs, err)
	}
	if ctx.Err() == nil {
		errs = append(errs, r.engine.Reserve.Do(reserve.State, func() error { return r.sweep(ctx, run) }))
	}
	if len(run.Files) > 0 {
		r.engine.Reserve.Check()
		r.measure(false)
	}
	return errors.Join(errs...)
}

// finish removes the files that were in use when a run deleted them, even if no rule starts another run.
func (r *Retainer) finish(ctx context.Context) error {
	if !r.unfinished.Load() {
		return nil
	}
	r.Lock()
	defer r.Unlock()
	return r.expire(ctx, &expiry{agreed: true, due: nothingDue})
}

// dueFiles yields the log segments to delete, oldest first, each with the pending messages that are lost with it. It yields
// only dispatched segments, and never the one that is being written.
func (r *Retainer) dueFiles(ctx context.Context, run *expiry, yield func(mappedfile.SegmentInfo, service.Deletion, service.Counts) error) error {
	files, total := r.segments()
	var pending *allPending
	var dueEnd int64
	limit := run.files - len(run.Files)
	run.tight, run.paused, run.maxAge = 0, false, cmp.Or(run.maxAge, r.Rules().MaxAge)
	if len(files) > 0 && r.isFull() {
		run.tight = files[0].Start + r.files.Log.SegmentSize()
	}
	for n, f := range files[:max(0, len(files)-1)] {
		due := run.due(f, total)
		atLimit := run.files > 0 && n >= limit
		if atLimit || due == service.NotDue {
			break
		}
		end := f.Start + r.files.Log.SegmentSize()
		if stays, err := r.keeps(run, run.deletion(end, due)); stays {
			return err
		}
		if pending == nil {
			dueEnd = r.planMoves(ctx, run, f, due, r.dueEnd(run, files, total))
			all, endRun, err := r.beginRun(ctx, run, run.deletion(dueEnd, due))
			defer endRun()
			pending = all
			if err != nil {
				return err
			}
		}
		if end > min(pending.upTo, dueEnd) {
			break
		}
		d := run.deletion(end, due)
		counts, err := r.settle(ctx, run, pending, f, d)
		mayGo := counts == service.Counts{} || due == service.Forced
		switch {
		case errors.Is(err, syscall.ENOSPC):
			run.Kept = counts
			return err
		case err != nil:
			return err
		case run.Kept == service.Counts{} && mayGo:
			if err := yield(f, d, counts); err != nil {
				return err
			}
		case due == service.Dead && !run.asked && run.tight == 0:
			return nil
		case !run.asked:
			run.Kept = counts
			return nil
		default:
			run.Kept.Add(counts)
		}
		total -= f.Length
	}
	return nil
}

// segments returns the segments that hold records, and their total length.
func (r *Retainer) segments() (files []mappedfile.SegmentInfo, total int64) {
	_, end := r.files.Log.Bounds()
	files = slices.DeleteFunc(r.files.Log.Queue().Segments(), func(f mappedfile.SegmentInfo) bool { return f.Start >= end })
	for _, f := range files {
		total += f.Length
	}
	return files, total
}

// errStopDeleting ends dueFiles early.
var errStopDeleting = errors.New("no more segments can be deleted")

// deleteLog deletes the due segments. On a full disk each deletion may make the room to move what keeps the next segment.
func (r *Retainer) deleteLog(ctx context.Context, run *expiry) (failure error) {
	defer r.logPending(run)
	defer r.logUnconsumed(run)
	run.moved = r.Size.Moved.Load()
	defer func() { r.recordBlocked(run, failure) }()
	if err := r.leaveOnlySegment(ctx, run); err != nil {
		return err
	}
	end := r.files.Log.Queue().Written() // past it, the run would copy its own copies without end
	for {
		before := len(run.Files)
		err := r.deleteDue(ctx, run)
		start, _ := r.files.Log.Bounds()
		keptOnFullDisk := run.tight != 0 && run.Kept != (service.Counts{})
		madeRoom := len(run.Files) != before
		goesOn := keptOnFullDisk || run.paused
		if err != nil || !goesOn || !madeRoom || start >= end {
			return err
		}
		run.Kept = service.Counts{}
	}
}

// deleteDue deletes segments one by one, as far as one count of the pending messages allows.
func (r *Retainer) deleteDue(ctx context.Context, run *expiry) error {
	later := false
	err := r.dueFiles(ctx, run, func(f mappedfile.SegmentInfo, d service.Deletion, counts service.Counts) (err error) {
		switch {
		case !later:
			err = r.syncDerived(ctx)
			if run.unconsumed != nil {
				run.unconsumed.get() // while the messages are there
			}
		case r.Rules().Interval == 0 && r.tooLong(), r.overBudget(): // puts wait, so there is no pause
			err = ctx.Err()
		default:
			err = r.pause(ctx, run.pause)
		}
		if err != nil {
			return err
		}
		d.Later, later = later, true
		names, err := r.drop(ctx, d)
		r.recordDeleted(run, names, f.Length)
		if len(names) > 0 {
			run.Dropped.Add(counts)
		} else if err == nil {
			err = errStopDeleting // the log ends there
		}
		return err
	})
	if errors.Is(err, errStopDeleting) {
		return nil
	}
	return err
}

// logPending reports the pending messages that a run has deleted. It reports those that it has kept only once, until deletion
// gets past them.
func (r *Retainer) logPending(run *expiry) {
	log := r.logger
	if run.Dropped.IDs > 0 {
		log.Warn("ids of batches deleted by force; after a restart they count as new", "ids", run.Dropped.IDs)
	}
	if run.Dropped.Delayed+run.Dropped.Transactions+run.Dropped.Jobs > 0 {
		log.Error("owed messages deleted by force; they will never be delivered",
			"delayed", run.Dropped.Delayed, "transactions", run.Dropped.Transactions, "jobs", run.Dropped.Jobs)
	}
	switch kept := run.Kept != (service.Counts{}); {
	case kept && !r.yielding:
		start, _ := r.files.Log.Bounds()
		log.Warn("retention keeps old segments that are due, because delayed messages, open transactions, jobs, values or ids of batches wait in them",
			"offset", start, "delayed", run.Kept.Delayed, "transactions", run.Kept.Transactions, "ids", run.Kept.IDs, "jobs", run.Kept.Jobs,
			"values", run.Kept.Values)
		r.yielding = true
	case !kept && len(run.Files) > 0:
		r.yielding = false
	}
}

// syncDerived syncs the log and the derived files. Only the log and the queues know the queue offsets, so the queues
// must be durable before a segment is deleted. So must the deliveries and commits of the messages in that segment.
func (r *Retainer) syncDerived(ctx context.Context) error {
	if _, _, err := r.files.Log.Sync(); err != nil {
		return err
	}
	return r.engine.Dispatch.Live.Sync(ctx)
}

// pause sleeps for d, unless ctx ends or the store closes.
func (r *Retainer) pause(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.engine.Dispatch.Done():
		return mappedfile.ErrClosed
	case <-time.After(d):
		return nil
	}
}

// recordDeleted adds deleted files of equal length to the result and announces them.
func (r *Retainer) recordDeleted(run *expiry, names []string, length int64) {
	if len(names) == 0 {
		return
	}
	for _, n := range names {
		run.add(mappedfile.SegmentInfo{Name: n, Length: length})
	}
	r.announce(names)
}

func (r *Retainer) announce(names []string) {
	r.logger.Info("deleted", "files", names)
	if r.Rules().OnDelete != nil {
		r.Rules().OnDelete(names)
	}
}

// dueEnd returns the physical offset up to which a run wants to delete. total is the length of all files.
func (r *Retainer) dueEnd(run *expiry, files []mappedfile.SegmentInfo, total int64) (end int64) {
	for n, f := range files[:max(0, len(files)-1)] {
		atLimit := run.step > 0 && n >= run.step
		if atLimit || run.due(f, total) == service.NotDue {
			break
		}
		end, total = f.Start+r.files.Log.SegmentSize(), total-f.Length
	}
	return end
}
