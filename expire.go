package rocketstore

import (
	"context"
	"errors"
	"path"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// ExpireOptions select what [Store.Expire] deletes.
type ExpireOptions struct {
	// OlderThan deletes segments whose last record was stored at least this long ago. Default: Retention.MaxAge.
	OlderThan time.Duration
	// MaxBytes deletes segments while the commit log is larger than this. Default: Retention.MaxBytes.
	MaxBytes int64
	// Files limits the number of commit log segments to delete. Default: no limit.
	Files int
	// DryRun only reports what would be deleted. It also works on a read-only store.
	DryRun bool
}

// Expired lists what was deleted, or what a dry run would delete.
type Expired struct {
	LogStart int64         // physical offset at which the log starts afterwards
	Files    []ExpiredFile // in order of deletion: commit log, queues, index, redo log, state table
	Queues   []string      // folders of the removed queues, relative to the store
	Bytes    int64         // total length of Files; sparse files free less
	Messages int64         // queue offsets that are no longer readable, over all queues
}

// ExpiredFile is one deleted file.
type ExpiredFile struct {
	Name  string // path in the store
	Bytes int64  // its length
}

// Expire deletes the oldest commit log segments, at any hour, and stops at the first segment that is not due. Then it
// deletes the queue, index and transaction files that refer only to deleted records, and removes empty queues.
// Without any limit it does only this second step.
//
// The minimum offsets of queues rise; below them [Store.Get] returns OffsetTooSmall. Borrowed records stay valid until
// they are released. A crash at any point is safe. If ctx ends, the result lists what was deleted so far.
func (s *Store) Expire(ctx context.Context, o ExpireOptions) (Expired, error) {
	switch {
	case s.closed.Load():
		return Expired{}, ErrClosed
	case s.opts.ReadOnly && !o.DryRun:
		return Expired{}, mappedfile.ErrReadOnly
	}
	err := s.waitReadable(ctx) // a stalled dispatch must not prevent making room
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	if ctx.Err() != nil || errors.Is(err, ErrClosed) {
		return Expired{}, err
	}
	return s.retention.expireNow(ctx, o)
}

// expireNow runs one deletion on request.
func (r *retainer) expireNow(ctx context.Context, o ExpireOptions) (Expired, error) {
	if o.OlderThan == 0 {
		o.OlderThan = r.rules.MaxAge
	}
	if o.MaxBytes == 0 {
		o.MaxBytes = r.rules.MaxBytes
	}
	now := time.UnixMilli(r.store.now())
	run := &expiry{files: o.Files, sweep: !r.rules.KeepQueues, always: true}
	run.due = func(f mappedfile.SegmentInfo, total int64) bool {
		return o.MaxBytes > 0 && total > o.MaxBytes || o.OlderThan > 0 && r.hasAge(f, now, o.OlderThan)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.DryRun {
		err := r.preview(run, &run.Expired)
		return run.Expired, err
	}
	err := r.expire(ctx, run)
	return run.Expired, err
}

// expiry is one run of deletion.
type expiry struct {
	due    func(f mappedfile.SegmentInfo, total int64) bool // total is the length of f and all later segments
	files  int                                              // limit on log segments, or 0
	sweep  bool                                             // also remove queues without records
	always bool                                             // trim the derived files even if the log's start has not moved
	agreed bool                                             // the group has already agreed on the deletion
	Expired
}

// expire performs a run. The caller holds mu.
func (r *retainer) expire(ctx context.Context, run *expiry) error {
	errs := []error{r.deleteLog(ctx, run)}
	run.LogStart, _ = r.store.log.Bounds()
	if run.always || run.LogStart != r.trimmedTo {
		err := r.trimDerived(ctx, run)
		if err == nil {
			r.trimmedTo = run.LogStart
		}
		errs = append(errs, err)
	}
	if run.sweep && ctx.Err() == nil {
		errs = append(errs, r.sweep(ctx, run))
	}
	return errors.Join(errs...)
}

// dueFiles yields the log segments to delete, oldest first. It never yields the segment that is being written, and
// ignores a preallocated segment past the end of the log.
func (r *retainer) dueFiles(run *expiry, yield func(mappedfile.SegmentInfo) error) error {
	_, end := r.store.log.Bounds()
	files := slices.DeleteFunc(r.store.log.Queue().Segments(), func(f mappedfile.SegmentInfo) bool { return f.Start >= end })
	total := int64(0)
	for _, f := range files {
		total += f.Length
	}
	for n, f := range files[:max(0, len(files)-1)] {
		if run.files > 0 && n >= run.files || !run.due(f, total) {
			break
		}
		if err := yield(f); err != nil {
			return err
		}
		total -= f.Length
	}
	return nil
}

// errStopDeleting ends dueFiles early.
var errStopDeleting = errors.New("no more segments can be deleted")

// deleteLog deletes the due segments one by one.
func (r *retainer) deleteLog(ctx context.Context, run *expiry) error {
	safe, pause := int64(-1), time.Duration(0)
	err := r.dueFiles(run, func(f mappedfile.SegmentInfo) error {
		if err := r.pause(ctx, pause); err != nil {
			return err
		}
		pause = r.rules.Interval
		end := f.Start + r.store.log.SegmentSize()
		if end > safe {
			var err error
			if safe, err = r.syncDerived(ctx); err != nil {
				return err
			}
		}
		if end > safe {
			return errStopDeleting
		}
		if m := r.store.opts.machine; m != nil && !run.agreed {
			if err := m.group.Expire(end); err != nil {
				return err
			}
		}
		names, err := r.store.log.DeleteBefore(end)
		r.recordDeleted(run, names, f.Length)
		if err == nil && len(names) == 0 {
			err = errStopDeleting // the log ends there
		}
		return err
	})
	if errors.Is(err, errStopDeleting) {
		return nil
	}
	return err
}

// syncDerived syncs the log and the derived files, and returns the physical offset that they cover. Only the log and
// the queues know the queue offsets, so the queues must be durable before a segment is deleted.
func (r *retainer) syncDerived(ctx context.Context) (int64, error) {
	upTo := r.store.dispatch.offset.Load()
	if _, _, err := r.store.log.Sync(); err != nil {
		return 0, err
	}
	return upTo, r.store.dispatch.live.Sync(ctx)
}

// pause sleeps for d, unless ctx ends or the store closes.
func (r *retainer) pause(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.store.dispatch.done:
		return ErrClosed
	case <-timer.C:
		return nil
	}
}

// recordDeleted adds deleted files of equal length to the result and announces them.
func (r *retainer) recordDeleted(run *expiry, names []string, length int64) {
	if len(names) == 0 {
		return
	}
	for _, n := range names {
		run.Files = append(run.Files, ExpiredFile{n, length})
		run.Bytes += length
	}
	r.announce(names)
}

func (r *retainer) announce(names []string) {
	r.store.opts.Logger.Info("deleted", "files", names)
	if r.rules.OnDelete != nil {
		r.rules.OnDelete(names)
	}
}

// queueBatch is how many queues the dispatch goroutine trims before it returns to new records.
const queueBatch = 64

// trimDerived trims the derived files to the start of the log: queues first, the state table last.
func (r *retainer) trimDerived(ctx context.Context, run *expiry) error {
	start := run.LogStart
	for batch := range slices.Chunk(slices.Collect(r.store.queues.All()), queueBatch) {
		var names []string
		err := r.store.dispatch.runJob(ctx, func() error {
			for _, q := range batch {
				gone, lost, err := trimQueue(q, start)
				names, run.Messages = append(names, gone...), run.Messages+lost
				if err != nil {
					return err
				}
			}
			return nil
		})
		r.recordDeleted(run, names, r.store.queues.SegmentSize())
		if err != nil {
			return err
		}
	}
	type step struct {
		length int64
		delete func(logStart int64) ([]string, error)
	}
	var steps []step
	if r.store.index != nil {
		steps = append(steps, step{r.indexLength(), r.store.index.DeleteBefore})
	}
	if r.store.tx != nil {
		steps = append(steps, step{r.store.tx.Redo.SegmentSize(), r.store.tx.Redo.DeleteBefore}, step{r.store.tx.States.SegmentSize(), r.store.tx.States.DeleteBefore})
	}
	for _, do := range steps {
		var names []string
		err := r.store.dispatch.runJob(ctx, func() (err error) {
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
func trimQueue(q *consumequeue.Queue, start int64) (names []string, gone int64, err error) {
	before, _ := q.Bounds()
	if names, err = q.DeleteBefore(start); err == nil {
		err = q.SetMin(start)
	}
	after, _ := q.Bounds()
	return names, max(0, after-before), err
}

func (r *retainer) indexLength() int64 {
	if files := r.store.index.Files(); len(files) > 0 {
		return files[0].Size()
	}
	return 0
}

// preview fills out with what a run would delete.
func (r *retainer) preview(run *expiry, out *Expired) error {
	add := func(files []mappedfile.SegmentInfo) {
		for _, f := range files {
			out.Files, out.Bytes = append(out.Files, ExpiredFile{f.Name, f.Length}), out.Bytes+f.Length
		}
	}
	out.LogStart, _ = r.store.log.Bounds()
	err := r.dueFiles(run, func(f mappedfile.SegmentInfo) error {
		out.LogStart = f.Start + r.store.log.SegmentSize()
		add([]mappedfile.SegmentInfo{f})
		return nil
	})
	if err != nil {
		return err
	}
	for _, f := range r.store.log.Queue().Segments() { // skip a gap in the log
		if f.Start >= out.LogStart {
			out.LogStart = f.Start
			break
		}
	}
	if err := r.previewQueues(run, out, add); err != nil {
		return err
	}
	if r.store.index != nil {
		for _, f := range r.store.index.DeletableBefore(out.LogStart) {
			add([]mappedfile.SegmentInfo{{Name: path.Join(recovery.IndexDir, f.Name), Length: f.Size()}})
		}
	}
	if r.store.tx == nil {
		return nil
	}
	for _, list := range []func(int64) ([]mappedfile.SegmentInfo, error){r.store.tx.Redo.DeletableBefore, r.store.tx.States.DeletableBefore} {
		files, err := list(out.LogStart)
		if err != nil {
			return err
		}
		add(files)
	}
	return nil
}

func (r *retainer) previewQueues(run *expiry, out *Expired, add func([]mappedfile.SegmentInfo)) error {
	for q := range r.store.queues.All() {
		before, _ := q.Bounds()
		after, err := q.MinFor(out.LogStart)
		if err != nil {
			return err
		}
		out.Messages += max(0, after-before)
		if run.sweep && isIdle(q, out.LogStart) {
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
