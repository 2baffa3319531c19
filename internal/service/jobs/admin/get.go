package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file asks about one job. It looks where a job can be, in the order of a job's life: timers, queues, dead letters. A job that
// is in none of them is finished, if the log has its message.

var (
	errUnknown = fmt.Errorf("%w: the job is unknown, or its message is deleted", reader.ErrNotFound)
	errNoName  = fmt.Errorf("%w: no unfinished job has that name", reader.ErrNotFound)
)

// question is one search for a job.
type question struct {
	*jobs.Group
	queue   *jobs.Queue
	watches bool
	ended   <-chan struct{} // with watches: of the unfinished job's present record, or nil
	unwatch func()
}

// ask calls search until the queues have the records that it needs.
func (s *question) ask(ctx context.Context, search func() (*Listed, error)) (job *Listed, _ error) {
	err := s.queue.Service.WhenQueued(ctx, func() (err error) {
		if s.Group, err = s.queue.Current(ctx); err != nil {
			return err
		}
		if err := s.queue.WaitPuts(ctx); err != nil {
			return err
		}
		job, err = search()
		return err
	})
	return job, err
}

// Get returns the job with an id.
func Get(ctx context.Context, q *jobs.Queue, id jobid.ID) (*Listed, error) {
	s := &question{queue: q}
	return s.ask(ctx, func() (*Listed, error) { return s.byID(ctx, id) })
}

// Find returns the unfinished job of a name.
func Find(ctx context.Context, q *jobs.Queue, name string) (*Listed, error) {
	s := &question{queue: q}
	return s.ask(ctx, func() (job *Listed, _ error) {
		if t, err := s.ScheduledAs(ctx, name); t != nil || err != nil {
			return describeTimer(t, Scheduled), err
		}
		err := s.Inspect(ctx, s.queue.Service, func(*backlog.View) error {
			h, err := s.HolderOf(name)
			if err != nil {
				return err
			}
			if h.Stored == nil {
				return errNoName
			}
			job, err = s.describeAt(h.Position)
			return err
		})
		return job, err
	})
}

func (s *question) byID(ctx context.Context, id jobid.ID) (job *Listed, _ error) {
	if id.IsTimed() {
		t, err := s.ScheduledWith(ctx, id)
		if t != nil && s.watches {
			s.ended, s.unwatch = s.WatchUnlocked(t.Position())
		}
		if t != nil || err != nil {
			return describeTimer(t, Scheduled), err
		}
	}
	err := s.Inspect(ctx, s.queue.Service, func(v *backlog.View) (err error) {
		job, err = s.unfinished(ctx, v, id)
		return err
	})
	if job != nil || err != nil {
		return job, err
	}
	return s.finished(ctx, id)
}

// unfinished returns a job that has arrived, or nil if it is finished. A dead letter counts.
func (s *question) unfinished(ctx context.Context, v *backlog.View, id jobid.ID) (*Listed, error) {
	w, err := findInQueues(s.Group, id)
	switch {
	case err != nil:
		return nil, err
	case len(w.jobs) > 0:
		return s.describeAt(w.jobs[0].Position())
	case len(w.unread) > 0:
		return s.describeAt(w.unread[0])
	}
	if err := s.CheckCopiesQueued(id); err != nil {
		return nil, err
	}
	if err := findOthers(ctx, v, s.Group, id, w); err != nil {
		return nil, err
	}
	job, letters := &Listed{Standing: Dead}, s.DeadLetters()
	if chosen := s.queue.LetterTopic(); chosen != letters && w.isEmpty() {
		letters = chosen
		w.letters, err = v.LettersIn(ctx, chosen, s.Key, id)
	}
	switch {
	case err != nil || w.isEmpty():
		return nil, err
	case len(w.pulled) > 0:
		job.Standing = Retrying
		err = readOther(s.Group, names.Queue{Topic: w.pulled[0].StoredTopic(), ID: w.pulled[0].ID}, w.pulled[0].Offset, w.pulled[0].Original, job)
	default:
		last := w.letters[len(w.letters)-1]
		err = readOther(s.Group, names.Queue{Topic: letters}, last.At, last.Original, job)
	}
	return job.complete(), notFoundIfGone(err)
}

// describeAt returns the job of an unfinished record in the group's queues. The caller holds mu.
func (s *question) describeAt(at board.Position) (*Listed, error) {
	job := &Listed{Standing: Unread}
	var open *pops.Job
	if j := s.ByKey[at.QueueKey].Jobs[at.Offset]; j != nil {
		open = new(s.JobOf(j))
		job.Standing = standingOf(backlog.StageOf(at.QueueKey, open, s.Store.Now()))
	} else if at.From != pops.FromTopic {
		job.Standing = Retrying
	}
	if err := readJob(s.Group, at, open, job); err != nil {
		return nil, notFoundIfGone(err)
	}
	if s.watches {
		s.ended, s.unwatch = s.WatchLocked(at)
	}
	return job.complete(), nil
}

// finished returns a job that is nowhere else.
func (s *question) finished(ctx context.Context, id jobid.ID) (*Listed, error) {
	if id.IsTimed() {
		t, err := s.ReadTimer(ctx, jobid.TimedOffset(id.Offset))
		if err != nil || t != nil && t.Origin.Timed == id {
			return describeTimer(t, Finished), err
		}
	}
	place, err := placeInTopic(ctx, s.Group, id)
	if err != nil {
		return nil, err
	}
	job := &Listed{Standing: Finished}
	err = s.WhileUncut(ctx, func() error { return s.ReadAt(pops.QueueKey{ID: place.QueueID}, place.Offset, &job.Stored) })
	return job.complete(), notFoundIfGone(err)
}

// placeInTopic returns where the topic has the message of a job.
func placeInTopic(ctx context.Context, g *jobs.Group, id jobid.ID) (_ jobid.ID, err error) {
	mayHaveBeenPut := jobid.TimedOffset(id.Offset) < g.Store.NextOffset(names.TimerTopic, 0)
	if id.IsTimed() && mayHaveBeenPut {
		if id.Offset, err = g.SearchArrival(ctx, id); err != nil {
			return id, err
		}
	}
	first, end := g.Store.Held(g.Store.Reader().Queue(g.Topic, id.QueueID))
	if id.Offset < first || id.Offset >= end {
		return id, errUnknown
	}
	return id, nil
}

// notFoundIfGone follows the reading of a record that retention may have deleted.
func notFoundIfGone(err error) error {
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return errUnknown
	}
	return err
}

// describeTimer returns the job of a timer, which may be nil.
func describeTimer(t *jobs.Timer, s Standing) *Listed {
	if t == nil {
		return nil
	}
	job := &Listed{Stored: t.Stored, Standing: s}
	if s == Scheduled {
		job.Due = t.Due
	}
	return job.complete()
}

// Wait returns a job once it is finished or dead. Most ends wake it. To notice the others, it asks again after a pause, which is
// at most longest.
func Wait(ctx context.Context, q *jobs.Queue, id jobid.ID, longest time.Duration) (*Listed, error) {
	const shortest, ofOwnClock = time.Millisecond, 50 * time.Millisecond
	if !q.Service.RealClock { // it may jump
		longest = min(longest, ofOwnClock)
	}
	var last *Listed
	for {
		s := &question{queue: q, watches: true}
		job, err := s.ask(ctx, func() (*Listed, error) { return s.byID(ctx, id) })
		if last != nil && errors.Is(err, reader.ErrNotFound) { // it has ended, and retention was quick
			last.Standing, last.Due = Finished, 0
			return last, nil
		}
		if err != nil || job.Standing == Finished || job.Standing == Dead {
			return job, err
		}
		pause := longest
		if job.Standing == Scheduled { // no event tells of its arrival
			untilDue := time.Duration(job.Due-s.Store.Now()) * time.Millisecond
			pause = min(longest, max(shortest, untilDue.Abs()))
		}
		last = job
		q.Sleep(ctx, s.Group, s.ended, pause)
		if s.unwatch != nil {
			s.unwatch()
		}
	}
}
