package workqueue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/message"
)

// A repeating job is a named job that is put again whenever it has ended. Its name keeps the runs from overlapping.
//
// The program may stop between the end of one run and the put of the next. So each put also sets a value of the store, which says how
// far the schedule is covered. The next start continues from there, and makes up one run if the schedule had any meanwhile.

// Repeat keeps a job with a name coming on a schedule, while the queue is open. Call it at each start: that adds nothing, but
// a changed schedule or message replaces a run that is still scheduled. The schedule is [Every], or one of a cron library. Its Next gets
// local time, and returns a later time, or the zero time after its last run.
//
// The next run is scheduled a moment after the last one is finished, cancelled or dead. So runs never overlap, and the times that pass during
// a run or its retries are left out. If times were missed during a stop, one run makes up for them.
//
// A member of a broker group that does not lead returns nil, and goes on once it leads. So call Repeat on each member.
func (q *Queue) Repeat(ctx context.Context, name string, schedule interface{ Next(time.Time) time.Time }, m *message.Message) error {
	if name == "" || schedule == nil {
		return errors.New("a repeating job needs a name and a schedule")
	}
	_, err := q.messageOf(m, &PutOptions{Name: name})
	if err == nil {
		r := &repeat{queue: q, name: name, next: schedule.Next, message: *m}
		r.message.Body = bytes.Clone(m.Body)
		err = q.repeats.start(ctx, r)
	}
	if err != nil {
		return fmt.Errorf("repeat job %.100q: %w", name, err)
	}
	return nil
}

// StopRepeating ends the schedule of a name, also one from an earlier start. It cancels the next run, but lets a running one
// go on. A name without a schedule gives [rocketstore.ErrNotFound]. In a broker group, call it on each member.
func (q *Queue) StopRepeating(ctx context.Context, name string) error {
	if err := q.repeats.end(ctx, &repeat{queue: q, name: name}); err != nil {
		return fmt.Errorf("stop repeating job %.100q: %w", name, err)
	}
	return nil
}

// Every returns a schedule for [Queue.Repeat] whose times are the multiples of d, as for [time.Time.Truncate]. So Every(time.Hour) runs at
// each full hour, and Every(24 * time.Hour) at midnight in UTC.
func Every(d time.Duration) interface{ Next(time.Time) time.Time } { return every(d) }

type every time.Duration

func (d every) Next(t time.Time) time.Time {
	return t.Truncate(time.Duration(d)).Add(time.Duration(d))
}

var errNoSchedule = fmt.Errorf("the name has no schedule: %w", rocketstore.ErrNotFound)

// repeats holds the repeating jobs of a queue.
type repeats struct {
	mu     sync.Mutex // held while one starts or stops
	byName map[string]*repeat
}

// repeat is one repeating job.
type repeat struct {
	queue   *Queue
	name    string
	next    func(time.Time) time.Time
	message message.Message
	cancel  context.CancelFunc
	done    chan struct{} // closed when its goroutine has ended
}

// start plans the first run, and leaves the later ones to a goroutine.
func (all *repeats) start(ctx context.Context, r *repeat) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if err := all.stop(ctx, r.name); err != nil {
		return err
	}
	core := r.queue.core
	run, err := r.plan(ctx, false)
	isFollower := !core.Leads() && ctx.Err() == nil && core.Context().Err() == nil
	if err != nil && !isFollower {
		return err
	}
	open, cancel := context.WithCancel(core.Context())
	r.cancel, r.done = cancel, make(chan struct{})
	if all.byName == nil {
		all.byName = map[string]*repeat{}
	}
	all.byName[r.name] = r
	go r.keepPlanning(open, run, err)
	return nil
}

// end undoes start.
func (all *repeats) end(ctx context.Context, r *repeat) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if err := all.stop(ctx, r.name); err != nil {
		return err
	}
	return r.erase(ctx)
}

// stop ends the goroutine of a name, unless ctx has ended. The caller holds mu.
func (all *repeats) stop(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if r := all.byName[name]; r != nil {
		r.cancel()
		<-r.done
		delete(all.byName, name)
	}
	return nil
}

// keepPlanning plans a run whenever the last one has ended. run and err are the result of the first plan.
func (r *repeat) keepPlanning(ctx context.Context, run ID, err error) {
	const afterFailure, longestWait = time.Second, 30 * time.Second
	defer close(r.done)
	for failing := false; ctx.Err() == nil; {
		switch {
		case err != nil:
			if !failing && r.queue.core.Leads() {
				r.queue.logger.Error("the next run of a repeating job is not scheduled; will retry", "name", r.name, "err", err)
			}
			failing = true
			sleep(ctx, afterFailure)
			run, err = r.plan(ctx, false)
		case run == noID:
			return
		default:
			failing = false
			if _, err = admin.Wait(ctx, r.queue.core, jobid.ID(run), longestWait); err == nil {
				run, err = r.plan(ctx, true)
			}
		}
	}
}

// plan returns the unfinished run, and puts one if there is none. It returns noID after the schedule's last run. justEnded says that
// the last run has ended a moment ago, so that no time was missed.
func (r *repeat) plan(ctx context.Context, justEnded bool) (ID, error) {
	now := time.UnixMilli(r.queue.core.Service.Store.Now())
	run, last, err := r.lookUp(ctx)
	isScheduled := run != nil && run.State == Scheduled && run.Due.After(now)
	switch {
	case err != nil:
		return noID, err
	case last == nil && r.next(now).IsZero():
		return noID, fmt.Errorf("the schedule has no time after %v", now)
	case last == nil && isScheduled:
		return noID, fmt.Errorf("the scheduled job %v has that name; cancel it, or choose another name: %w", run.ID, rocketstore.ErrDuplicate)
	case run == nil && last != nil && (!justEnded || last.upTo.After(now)):
		return r.put(ctx, last.upTo, now, false)
	case run == nil:
		return r.put(ctx, now, now, false)
	case isScheduled:
		hasNewSchedule := r.next(last.from).UnixMilli() != run.Due.UnixMilli()
		if hasNewSchedule && last.from.After(now) { // a cancelled run of the old schedule must not put the new one off
			last.from = now
		}
		if hasNewSchedule || last.checksum != r.checksum() {
			return r.put(ctx, last.from, now, true)
		}
	case last == nil || r.hasTimeBetween(last.upTo, now): // this run makes up for the times since
		b := r.queue.store.NewBatch()
		r.save(b, now, now)
		_, err = b.Commit(ctx)
	}
	return run.ID, err
}

// hasTimeBetween reports whether the schedule has a time after from, and not after to.
func (r *repeat) hasTimeBetween(from, to time.Time) bool {
	next := r.next(from)
	return !next.IsZero() && !next.After(to)
}

// lookUp returns the unfinished job of the name, and the value of the last run. Either may be nil.
func (r *repeat) lookUp(ctx context.Context) (run *Info, last *coverage, _ error) {
	info, err := r.queue.Find(ctx, r.name)
	if err == nil {
		run = &info
	} else if !errors.Is(err, rocketstore.ErrNotFound) {
		return nil, nil, err
	}
	last, err = r.load(ctx)
	return run, last, err
}

// put stores the first run after a time.
func (r *repeat) put(ctx context.Context, from, now time.Time, replace bool) (ID, error) {
	due := r.next(from)
	if due.IsZero() {
		return noID, nil
	}
	if !due.After(from) {
		return noID, fmt.Errorf("after %v the schedule returns %v, want a later time", from, due)
	}
	upTo := due
	if now.After(due) {
		upTo = now
	}
	b := r.queue.store.NewBatch()
	run := r.queue.PutIn(b, &r.message, &PutOptions{Name: r.name, At: due, Replace: replace})
	r.save(b, from, upTo)
	_, err := b.Commit(ctx)
	if errors.Is(err, rocketstore.ErrDuplicate) { // the program has put a job of that name since the search
		return *run, nil
	}
	return *run, err
}

// erase removes the next run, and then the value. A crash in between leaves a state in which the call can be repeated.
func (r *repeat) erase(ctx context.Context) error {
	if len(r.name) > maxName {
		return errNoSchedule
	}
	run, last, err := r.lookUp(ctx)
	if err != nil {
		return err
	}
	if last == nil {
		return errNoSchedule
	}
	if run != nil && run.State != Running {
		if err := r.queue.Cancel(ctx, run.ID); err != nil && !errors.Is(err, rocketstore.ErrNotFound) {
			return err
		}
	}
	b := r.queue.store.NewBatch()
	b.DeleteValue(r.key())
	_, err = b.Commit(ctx)
	return err
}

// coverage is the value of a repeating job. Its last run is the first after from, and stands for all times of the schedule until upTo.
type coverage struct {
	from, upTo time.Time
	checksum   uint32 // of the run's message
}

func (r *repeat) checksum() uint32 {
	m := &r.message
	return crc32.ChecksumIEEE(fmt.Appendf(nil, "%d %d %q %s", m.QueueID, m.Flag, m.Properties, m.Body))
}

func (r *repeat) key() string {
	return "repeating-job " + r.queue.topic + " " + jobid.Label(r.queue.group, r.name)
}

func (r *repeat) save(b *rocketstore.Batch, from, upTo time.Time) {
	upTo = upTo.Add(time.Millisecond - 1) // rounded down, it would let the same time come again
	b.SetValue(r.key(), fmt.Appendf(nil, "%d %d %d", from.UnixMilli(), upTo.UnixMilli(), r.checksum()))
}

// load returns nil if the store has no value.
func (r *repeat) load(ctx context.Context) (*coverage, error) {
	value, found, err := r.queue.store.Value(ctx, r.key())
	if !found {
		return nil, err
	}
	var from, upTo int64
	var checksum uint32
	if _, err := fmt.Sscan(string(value), &from, &upTo, &checksum); err != nil {
		return nil, fmt.Errorf("the value %q does not have three numbers; delete it: %w", r.key(), err)
	}
	return &coverage{time.UnixMilli(from), time.UnixMilli(upTo), checksum}, nil
}
