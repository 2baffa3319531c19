package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// A list of jobs takes its places from one survey, by the rules that count them for a group's status. It then reads one record at
// a time, and holds no lock while its caller has a job.

// Standing is a state of a job as users see it.
type Standing int

// The standings, which package workqueue documents.
const (
	Unread Standing = iota
	Running
	Retrying
	Dead
	Scheduled
	Finished
)

func standingOf(s backlog.Stage) Standing {
	switch s {
	case backlog.Released:
		return Unread
	case backlog.InFlight:
		return Running
	case backlog.Failed, backlog.Copied, backlog.Scheduled, backlog.SentBack:
	}
	return Retrying
}

// Listed is a job in a list.
type Listed struct {
	jobs.Stored
	Standing Standing
	Attempts int
	Due      int64 // ms, or 0
}

// complete follows the reading of a job.
func (job *Listed) complete() *Listed {
	if job.Died {
		job.LastError = pops.WithDeath(job.LastError)
	}
	return job
}

// List yields the jobs with a standing in the order of their puts, queue by queue. It begins after a job unless that is nil. It goes on
// after an error that matches mappedfile.ErrCorrupt.
func List(ctx context.Context, q *jobs.Queue, s Standing, after *jobid.ID) iter.Seq2[*Listed, error] {
	return func(yield func(*Listed, error) bool) {
		b := &browser{standing: s, yield: yield, after: jobid.ID{QueueID: math.MinInt32}}
		if err := b.run(ctx, q, after); err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// errStopped ends a list whose caller wants no more jobs.
var errStopped = errors.New("stopped")

// browser is one run of List.
type browser struct {
	*jobs.Group
	standing Standing
	yield    func(*Listed, error) bool
	after    jobid.ID // the place of a message

	jobs    *pops.State
	work    []backlog.Work // sorted by place
	unread  []unreadRun
	letters []backlog.Copy
}

type unreadRun struct {
	queueID int32
	offsets iter.Seq[int64]
}

func comparePlaces(a, b jobid.ID) int {
	return cmp.Or(cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.Offset, b.Offset))
}

func (b *browser) run(ctx context.Context, q *jobs.Queue, after *jobid.ID) (err error) {
	if b.Group, err = q.Current(ctx); err != nil {
		return err
	}
	if err := b.Store.WaitWritten(ctx); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	if b.standing == Scheduled {
		return b.emitTimers(ctx, after)
	}
	if after != nil {
		if b.after, err = placeOf(ctx, q, b.Group, *after); err != nil {
			return err
		}
	}
	if err := Look(ctx, q.Service, func(s *Survey) error { return b.findPlaces(ctx, s) }); err != nil {
		return err
	}
	b.work = slices.DeleteFunc(b.work, func(w backlog.Work) bool { return standingOf(w.Stage) != b.standing })
	slices.SortStableFunc(b.work, func(x, y backlog.Work) int { return comparePlaces(x.Original.Place(), y.Original.Place()) })
	if err := b.emitUnread(ctx); err != nil {
		return err
	}
	if err := b.emitWorkBefore(ctx, jobid.ID{QueueID: math.MaxInt32, Offset: math.MaxInt64}); err != nil {
		return err
	}
	return b.emitLetters(ctx)
}

// placeOf returns the place of a job's message, which the topic need not have any more.
func placeOf(ctx context.Context, q *jobs.Queue, g *jobs.Group, id jobid.ID) (jobid.ID, error) {
	if !id.IsTimed() {
		return id, nil
	}
	job, err := Get(ctx, q, id)
	if err != nil {
		return id, err
	}
	if job.Origin.Offset >= 0 {
		return job.Origin.Place(), nil
	}
	return placeInTopic(ctx, g, id)
}

func (b *browser) findPlaces(ctx context.Context, s *Survey) error {
	v, err := s.view(ctx, b.Key, b.standing != Dead)
	if err != nil {
		return err
	}
	b.jobs = v.Jobs
	switch b.standing {
	case Dead:
		b.letters, err = v.DeadLetters(ctx, b.Key)
	case Retrying:
		b.work, err = v.Unfinished(ctx, b.Key)
	case Running:
		b.work, err = v.OpenJobs(ctx, b.Key)
	case Unread:
		b.work, err = v.OpenJobs(ctx, b.Key)
		for _, id := range v.QueueIDs(b.Topic) {
			first, end := b.Store.Visible(b.Store.Reader().Queue(b.Topic, id))
			if id == b.after.QueueID { // spares the steps to that place
				first = max(first, min(b.after.Offset, end))
			}
			if id >= b.after.QueueID {
				b.unread = append(b.unread, unreadRun{id, v.Unread(b.Key, backlog.Span{ID: id, First: first, End: end})})
			}
		}
	case Scheduled, Finished:
	}
	return err
}

// emitTimers yields the scheduled jobs in the order of their puts.
func (b *browser) emitTimers(ctx context.Context, after *jobid.ID) error {
	timers, err := b.Timers.WaitingFor(ctx, b.Topic)
	if err != nil {
		return err
	}
	if after != nil {
		if !after.IsTimed() {
			return fmt.Errorf("the job %v was never scheduled", after)
		}
		moved, _, err := b.Timers.FindJob(ctx, b.Topic, *after)
		if err != nil {
			return err
		}
		from, _ := slices.BinarySearch(timers, max(moved, jobid.TimedOffset(after.Offset))+1)
		timers = timers[from:]
	}
	for _, at := range timers {
		t, err := b.ReadTimer(ctx, at)
		if t == nil && err == nil {
			continue
		}
		if err := b.pass(describeTimer(t, Scheduled), err); err != nil {
			return err
		}
	}
	return nil
}

// emitUnread yields the unread messages, with the work that lies among them.
func (b *browser) emitUnread(ctx context.Context) error {
	for _, run := range b.unread {
		for at := range run.offsets {
			place := jobid.ID{QueueID: run.queueID, Offset: at}
			if err := b.emitWorkBefore(ctx, place); err != nil {
				return err
			}
			err := b.emit(ctx, place, func(to *Listed) error { return b.ReadAt(pops.QueueKey{ID: run.queueID}, at, &to.Stored) })
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// emitWorkBefore yields the work before a place, and removes it from the list.
func (b *browser) emitWorkBefore(ctx context.Context, end jobid.ID) error {
	for ; len(b.work) > 0 && comparePlaces(b.work[0].Original.Place(), end) < 0; b.work = b.work[1:] {
		w := &b.work[0]
		if err := b.emit(ctx, w.Original.Place(), func(to *Listed) error { return b.readWork(w, to) }); err != nil {
			return err
		}
	}
	return nil
}

func (b *browser) emitLetters(ctx context.Context) error {
	byPlace := func(x, y backlog.Copy) int { return comparePlaces(x.Original.Place(), y.Original.Place()) }
	for _, c := range slices.SortedStableFunc(slices.Values(b.letters), byPlace) {
		read := func(to *Listed) error {
			return readOther(b.Group, names.Queue{Topic: b.DeadLetters()}, c.At, c.Original, to)
		}
		if err := b.emit(ctx, c.Original.Place(), read); err != nil {
			return err
		}
	}
	return nil
}

// emit reads a job and yields it, if its message lies after the place where the list begins.
func (b *browser) emit(ctx context.Context, place jobid.ID, read func(*Listed) error) error {
	if comparePlaces(place, b.after) <= 0 {
		return nil
	}
	job := &Listed{Standing: b.standing}
	err := b.WhileUncut(ctx, func() error { return read(job) })
	return b.pass(job.complete(), err)
}

// pass yields the result of a read. It leaves out a job whose record was deleted since the survey.
func (b *browser) pass(job *Listed, err error) error {
	switch {
	case errors.Is(err, mappedfile.ErrCorrupt):
		job = nil
	case reader.IsGone(err):
		return nil
	case err != nil:
		return err
	}
	if more := b.yield(job, err); !more {
		return errStopped
	}
	return nil
}

func (b *browser) readWork(w *backlog.Work, to *Listed) error {
	if w.Key != b.Key {
		return readOther(b.Group, names.Queue{Topic: w.StoredTopic(), ID: w.ID}, w.Offset, w.Original, to)
	}
	j, _ := b.jobs.At(w.StoredTopic(), w.Name, w.ID, w.Offset)
	return readJob(b.Group, board.Position{QueueKey: w.QueueKey, Offset: w.Offset}, j, to)
}

// readJob reads a record in a group's queues. j is nil if the group has not read it yet. The caller has set the standing.
func readJob(g *jobs.Group, at board.Position, j *pops.Job, to *Listed) error {
	if err := g.ReadAt(at.QueueKey, at.Offset, &to.Stored); err != nil {
		return err
	}
	if at.From != pops.FromTopic {
		to.Attempts = int(max(0, to.Message.ReconsumeTimes))
		to.Due = to.StoreTimestamp // an unread copy has been due since it was made
	}
	if j != nil {
		to.Attempts += int(j.Tries)
		to.LastError, to.Died = cmp.Or(j.LastError, to.LastError), to.Died && j.LastError == ""
		to.Due = j.Deadline
	}
	if to.Standing == Unread {
		to.Due = 0
	}
	return nil
}

// readOther reads a dead letter, or the retry of a pull consumer.
func readOther(g *jobs.Group, q names.Queue, at int64, o backlog.Original, to *Listed) error {
	src := g.Source()
	defer src.Release()
	read, err := g.ReadCopy(src, q, at, o)
	if err != nil {
		return err
	}
	to.Stored, to.Attempts = *read, int(max(0, read.Message.ReconsumeTimes))
	to.Message.Topic, to.Message.Properties = g.Topic, reserved.ForRetry(read.Message.Properties)
	if to.Standing == Retrying {
		to.Due = read.StoreTimestamp
	}
	if q.Topic == names.ScheduleTopic {
		u, _ := src.Unit(q.Topic, q.ID, at) // its record was just read
		to.Due = u.TagsCode                 // a delay level keeps the time of delivery there
	}
	return nil
}
