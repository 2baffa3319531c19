package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// This file changes one job, which its id names. Each change is one batch, during which the group stands still.

// whereabouts is all that a group has of one job. That is one record, unless a rewind has repeated the message.
type whereabouts struct {
	jobs    []*board.Job
	unread  []board.Position // in the topic, or retry copies
	pulled  []backlog.Work   // retries that the group's pull consumers have left
	letters []backlog.Copy
}

func (w *whereabouts) isEmpty() bool {
	return len(w.jobs)+len(w.unread)+len(w.pulled)+len(w.letters) == 0
}

// Cancel ends a job in any state.
func Cancel(ctx context.Context, q *jobs.Queue, id jobid.ID) error {
	g, t, err := findScheduled(ctx, q, id)
	if err != nil {
		return err
	}
	if t != nil {
		err := g.Timers.Cancel(ctx, t.Physical)
		if err == nil {
			g.AnnounceUnlocked(t.Position())
			return g.AwaitDisk(ctx)
		}
		if hasArrived := errors.Is(err, reader.ErrNotFound); !hasArrived {
			return err
		}
	}
	return q.ChangeJob(ctx, id, func(j *jobs.Joint, e *jobs.Edit) error {
		w, err := find(ctx, j, e.Group, id)
		if err != nil {
			return err
		}
		j.Use = reserve.Removal
		return cancelAll(j, e, w)
	})
}

// findScheduled returns the timer of a job that is scheduled, or nil.
func findScheduled(ctx context.Context, q *jobs.Queue, id jobid.ID) (*jobs.Group, *jobs.Timer, error) {
	if !id.IsTimed() {
		return nil, nil, nil
	}
	s := &question{queue: q}
	var t *jobs.Timer
	_, err := s.ask(ctx, func() (_ *Listed, err error) {
		t, err = s.ScheduledWith(ctx, id)
		return nil, err
	})
	return s.Group, t, err
}

func cancelAll(j *jobs.Joint, e *jobs.Edit, w *whereabouts) error {
	for _, open := range w.jobs {
		if err := e.Cancel(open); err != nil {
			return err
		}
	}
	for _, at := range w.unread {
		e.CancelUnread(e.Group.ByKey[at.QueueKey], at.Offset)
	}
	for _, retry := range w.pulled {
		j.EndCopy(retry.Place)
	}
	for _, letter := range w.letters {
		endLetters(e, pops.MarkLetterCancelled, letter.At)
	}
	return nil
}

// ErrNotWaiting is documented in package workqueue.
var ErrNotWaiting = errors.New("the job waits for no retry")

// RetryNow ends the wait of a job for its retry. Without such a wait, it redrives the job's oldest dead letter.
func RetryNow(ctx context.Context, q *jobs.Queue, id jobid.ID) error {
	if _, t, err := findScheduled(ctx, q, id); t != nil || err != nil {
		return cmp.Or(err, fmt.Errorf("%w: it is scheduled", ErrNotWaiting))
	}
	return q.ChangeJob(ctx, id, func(j *jobs.Joint, e *jobs.Edit) error {
		w, err := find(ctx, j, e.Group, id)
		if err != nil {
			return err
		}
		isRetrying := slices.ContainsFunc(w.unread, func(at board.Position) bool { return at.From != pops.FromTopic })
		refusal := fmt.Errorf("%w: it is unread", ErrNotWaiting)
		for _, open := range w.jobs {
			stage := backlog.StageOf(open.Queue.QueueKey, new(e.Group.JobOf(open)), j.View.Now)
			if stage == backlog.InFlight {
				refusal = fmt.Errorf("%w: it is running", ErrNotWaiting)
			}
			isRetrying = isRetrying || stage == backlog.Failed
		}
		endWaits(e, w.jobs, j.View.Now)
		switch {
		case isRetrying || len(w.pulled) > 0:
			return j.CopyRetries(ctx, e.Group.Key, w.pulled)
		case len(w.letters) == 0:
			return refusal
		}
		j.Use = reserve.None
		return redriveAlone(ctx, j, e, w.letters[0])
	})
}

// redriveAlone redrives one dead letter, and leaves the others.
func redriveAlone(ctx context.Context, j *jobs.Joint, e *jobs.Edit, letter backlog.Copy) error {
	if err := redriveLetter(ctx, j, e, letter); err != nil {
		return err
	}
	endLetters(e, pops.MarkLetterRedriven, letter.At)
	return nil
}

// find returns the whereabouts of a job, or an error if it has none.
func find(ctx context.Context, j *jobs.Joint, g *jobs.Group, id jobid.ID) (*whereabouts, error) {
	w, err := findInQueues(g, id)
	if err == nil {
		for _, part := range j.Groups {
			if part != g {
				part.Describe(j.View.Jobs)
			}
		}
		err = findOthers(ctx, j.View, g, id, w)
	}
	if err == nil && w.isEmpty() {
		err = fmt.Errorf("%w: the job is unknown or finished", reader.ErrNotFound)
	}
	return w, err
}

// findInQueues returns the records of a job that lie in the queues of its group.
func findInQueues(g *jobs.Group, id jobid.ID) (*whereabouts, error) {
	places, err := g.CopiesOf(id)
	if err != nil {
		return nil, err
	}
	if id.IsTimed() {
		at, hasArrived, err := g.ArrivalOf(id)
		if err != nil {
			return nil, err
		}
		if hasArrived {
			id = jobid.ID{QueueID: at.ID, Offset: at.Offset}
		}
	}
	if at, ok := originalOf(g, id); ok {
		places = append(places, at)
	}
	w := new(whereabouts)
	for _, at := range places {
		if open := g.ByKey[at.QueueKey].Jobs[at.Offset]; open != nil {
			w.jobs = append(w.jobs, open)
		} else {
			w.unread = append(w.unread, at)
		}
	}
	return w, nil
}

// originalOf returns the place of a message in the topic, if the group has yet to finish it there.
func originalOf(g *jobs.Group, id jobid.ID) (_ board.Position, ok bool) {
	q := g.Store.Reader().Queue(g.Topic, id.QueueID)
	first, end := g.Store.Held(q)
	if id.Offset < first || id.Offset >= end {
		return board.Position{}, false
	}
	if u, err := g.Store.Reader().Unit(q, id.Offset); err == nil && u.IsFiller() {
		return board.Position{}, false
	}
	gq := g.QueueAt(pops.QueueKey{From: pops.FromTopic, ID: id.QueueID})
	return board.Position{QueueKey: gq.QueueKey, Offset: id.Offset}, g.IsUnfinished(gq, id.Offset)
}

// findOthers adds the records of a job that lie in no queue of its group. The view has the other parts of the group.
func findOthers(ctx context.Context, v *backlog.View, g *jobs.Group, id jobid.ID, to *whereabouts) error {
	retries := g.RetryQueues()[0]
	v.Jobs.Queues[g.Queue(retries.From, retries.ID)] = &pops.GroupQueue{Resets: retries.Resets}
	letters, err1 := v.DeadLettersOf(ctx, g.Key, id)
	scheduled, err2 := v.Scheduled(ctx, g.Key)
	sentBack, err3 := v.SentBack(ctx, g.Key)
	to.letters = letters
	to.pulled = slices.DeleteFunc(append(scheduled, sentBack...), func(w backlog.Work) bool { return w.Original.ID() != id && w.Original.Place() != id })
	return errors.Join(err1, err2, err3)
}
