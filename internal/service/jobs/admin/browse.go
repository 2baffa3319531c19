package admin

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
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
	ID       backlog.ID
	Attempts int
	Due      int64 // ms, or 0
}

// List yields the jobs with a standing. It goes on after an error that matches mappedfile.ErrCorrupt.
func List(ctx context.Context, q *jobs.Queue, s Standing) iter.Seq2[*Listed, error] {
	return func(yield func(*Listed, error) bool) {
		b := &browser{standing: s, yield: yield}
		if err := b.run(ctx, q); err != nil && !errors.Is(err, errStopped) {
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

	jobs    *pops.State
	work    []backlog.Work
	unread  []unreadRun
	letters []backlog.Copy
}

type unreadRun struct {
	queueID int32
	offsets iter.Seq[int64]
}

func (b *browser) run(ctx context.Context, q *jobs.Queue) (err error) {
	if b.Group, err = q.Current(ctx); err != nil {
		return err
	}
	if err := b.Store.WaitWritten(ctx); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	if err := Look(ctx, q.Service, func(s *Survey) error { return b.findPlaces(ctx, s) }); err != nil {
		return err
	}
	for i := range b.work {
		if w := &b.work[i]; standingOf(w.Stage) == b.standing {
			if err := b.emit(ctx, func(to *Listed) error { return b.readWork(w, to) }); err != nil {
				return err
			}
		}
	}
	for _, run := range b.unread {
		for at := range run.offsets {
			if err := b.emit(ctx, func(to *Listed) error { return b.ReadAt(pops.QueueKey{ID: run.queueID}, at, &to.Stored) }); err != nil {
				return err
			}
		}
	}
	for _, c := range b.letters {
		if err := b.emit(ctx, func(to *Listed) error { return b.readOther(names.Queue{Topic: b.DeadLetters()}, c.At, c.Original, to) }); err != nil {
			return err
		}
	}
	return nil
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
			b.unread = append(b.unread, unreadRun{id, v.Unread(b.Key, backlog.Span{ID: id, First: first, End: end})})
		}
	}
	return err
}

// emit reads a job and yields it. It leaves out one whose record was deleted since the survey.
func (b *browser) emit(ctx context.Context, read func(*Listed) error) error {
	job := new(Listed)
	err := b.WhileUncut(ctx, func() error { return read(job) })
	job.ID = job.Origin.ID()
	if job.Died {
		job.LastError = pops.WithDeath(job.LastError)
	}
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
		return b.readOther(names.Queue{Topic: w.StoredTopic(), ID: w.ID}, w.Offset, w.Original, to)
	}
	if err := b.ReadAt(w.QueueKey, w.Offset, &to.Stored); err != nil {
		return err
	}
	if w.From != pops.FromTopic {
		to.Attempts = int(max(0, to.Message.ReconsumeTimes))
	}
	j, _ := b.jobs.At(w.StoredTopic(), w.Name, w.ID, w.Offset)
	if j == nil { // an unread copy has been due since it was made
		to.Due = to.StoreTimestamp
		return nil
	}
	to.Attempts += int(j.Tries)
	to.LastError, to.Died = cmp.Or(j.LastError, to.LastError), to.Died && j.LastError == ""
	if b.standing != Unread {
		to.Due = j.Deadline
	}
	return nil
}

// readOther reads a dead letter, or the retry of a pull consumer.
func (b *browser) readOther(q names.Queue, at int64, o backlog.Original, to *Listed) error {
	src := b.Source()
	defer src.Release()
	read, err := b.ReadCopy(src, q, at, o)
	if err != nil {
		return err
	}
	to.Stored, to.Attempts = *read, int(max(0, read.Message.ReconsumeTimes))
	to.Message.Topic, to.Message.Properties = b.Topic, reserved.ForRetry(read.Message.Properties)
	if b.standing == Retrying {
		to.Due = read.StoreTimestamp
	}
	if q.Topic == names.ScheduleTopic {
		u, _ := src.Unit(q.Topic, q.ID, at) // its record was just read
		to.Due = u.TagsCode                 // a delay level keeps the time of delivery there
	}
	return nil
}
