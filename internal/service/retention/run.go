package retention

import (
	"cmp"
	"context"
	"errors"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/text/names"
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

// expiry is one run of deletion. It has as many passes as its demand needs.
type expiry struct {
	demand    func() demand // for the next pass
	agreed    int64         // physical offset before which a broker group has agreed on the deletion; only without a demand
	files     int           // limit on log segments, or 0
	pause     time.Duration // between two segments
	maxAge    time.Duration // 0 for that of the rules
	seeksDead bool          // it also deletes what no rule asks for
	sweep     bool          // also remove the empty queues of live topics
	asked     bool          // by Store.Expire: trim and count completely
	dry       bool          // change nothing

	segments     int                       // that are deleted so far
	waits        bool                      // KeptFor names a reader
	keptForGroup bool                      // KeptFor names a consumer group
	caughtUp     bool                      // no group needs the segment for which the run has stopped any more
	spared       map[names.Queue]kept.Live // what a dry run has found live
	Result
}

// mayDelete reports whether the run may take some more segments.
func (run *expiry) mayDelete(n int) bool { return run.files == 0 || run.segments+n <= run.files }

// expire performs a run. The caller holds the turn.
func (r *Retainer) expire(ctx context.Context, run *expiry) (err error) {
	defer func() { r.unfinished.Store(inuse.Is(err)) }()
	full := r.lacksRoom()
	errs := []error{r.deleteLog(ctx, run)}
	if full && len(run.Files) > 0 && !r.Rules().KeepQueues {
		run.sweep = true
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
	return r.expire(ctx, new(expiry))
}

// deleteLog deletes the segments and the kept files of a run.
func (r *Retainer) deleteLog(ctx context.Context, run *expiry) (failure error) {
	if run.demand == nil {
		return r.deleteAgreed(ctx, run)
	}
	defer r.logKept(run)
	defer func() { r.recordBlocked(run, failure) }()
	run.maxAge = cmp.Or(run.maxAge, r.Rules().MaxAge)
	if err := r.leaveOnlySegment(ctx, run); err != nil {
		return err
	}
	if err := r.makePasses(ctx, run); err != nil {
		return err
	}
	return r.ageLastSegment(ctx, run)
}

// makePasses makes passes while they free something, and a limit wants more.
func (r *Retainer) makePasses(ctx context.Context, run *expiry) error {
	for end := r.files.Log.Queue().Written(); ; { // puts must not keep the run going for ever
		before, stale := len(run.Files), r.store.StaleBytes()
		err := r.pass(ctx, run)
		if stale-max(0, r.store.StaleBytes()) > r.slack() { // the next pass must not take messages for room that exists
			r.measure(true)
		}
		start, _ := r.files.Log.Bounds()
		if err != nil || len(run.Files) == before || start >= end || !run.mayDelete(1) || run.demand().excess <= 0 {
			return err
		}
	}
}

// deleteAgreed deletes the segments that the leader of a broker group has dealt with.
func (r *Retainer) deleteAgreed(ctx context.Context, run *expiry) error {
	for _, f := range r.fullSegments() {
		if f.Start >= run.agreed || !run.mayDelete(1) {
			break
		}
		d := service.Deletion{Before: r.endOf(f), MaxAge: r.Rules().MaxAge, Urgency: service.TooBig, Tight: r.isFull(), Later: run.segments > 0, Agreed: true}
		if !d.Later {
			if err := r.syncDerived(ctx); err != nil {
				return err
			}
		}
		if gone, err := r.deleteSegment(ctx, run, f, d); !gone || err != nil {
			return err
		}
	}
	return nil
}

// showProgress lets the puts that wait for room go on during a long run.
func (r *Retainer) showProgress() {
	r.Size.Steps.Add(1)
	if r.refuses() {
		r.ArmSizeWatch(true)
	}
}

// logKept reports the pending messages that a run has deleted. It reports what keeps old segments only once, until deletion
// gets past that.
func (r *Retainer) logKept(run *expiry) {
	log := r.logger
	if run.Dropped.IDs > 0 {
		log.Warn("ids of batches deleted by force; after a restart they count as new", "ids", run.Dropped.IDs)
	}
	if run.Dropped.Delayed+run.Dropped.Transactions+run.Dropped.Jobs > 0 {
		log.Error("owed messages deleted by force; they will never be delivered",
			"delayed", run.Dropped.Delayed, "transactions", run.Dropped.Transactions, "jobs", run.Dropped.Jobs)
	}
	switch stays := run.Kept != (service.Counts{}); {
	case stays && !r.yielding:
		start, _ := r.files.Log.Bounds()
		log.Warn("retention keeps old segments that are due, because delayed messages, open transactions, jobs or ids of batches wait in them",
			"offset", start, "delayed", run.Kept.Delayed, "transactions", run.Kept.Transactions, "ids", run.Kept.IDs, "jobs", run.Kept.Jobs)
		r.yielding = true
	case !stays && len(run.Files) > 0:
		r.yielding = false
	}
	if run.KeptFor != "" && run.KeptFor != r.keptFor {
		r.keptFor = run.KeptFor
		if run.keptForGroup { // its messages have waited for longer than MaxAge, or fill the store
			log.Error("retention keeps old segments, because a group has not consumed them", "consumer", run.KeptFor)
		} else {
			log.Warn("retention keeps old segments, because a copy or the backup has not fetched them", "consumer", run.KeptFor)
		}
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

// hasFreed reports whether a run has deleted a segment or a kept file.
func (run *expiry) hasFreed() bool {
	return len(run.Files) > 0 && path.Dir(run.Files[0].Name) == layout.CommitLog
}
