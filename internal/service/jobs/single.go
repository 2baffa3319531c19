package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// This file changes one job, which its id names. Each change is one batch, during which the group stands still.

// whereabouts is all that a group has of one job. That is one record, unless a rewind has repeated the message.
type whereabouts struct {
	jobs    []*job
	unread  []position     // in the topic, or retry copies
	pulled  []backlog.Work // retries that the group's pull consumers have left
	letters []backlog.Copy
}

// Cancel ends a job in any state.
func (q *Queue) Cancel(ctx context.Context, id backlog.ID) error {
	return q.changeJob(ctx, id, func(j *joint, e *edit, w *whereabouts) error {
		j.use = reserve.Removal
		for _, open := range w.jobs {
			if err := e.cancel(open); err != nil {
				return err
			}
		}
		for _, at := range w.unread {
			e.cancelUnread(e.g.byKey[at.QueueKey], at.offset)
		}
		for _, retry := range w.pulled {
			j.endCopy(retry.Place)
		}
		for _, letter := range w.letters {
			e.endLetters(pops.MarkLetterCancelled, letter.At)
		}
		return nil
	})
}

// cancel finishes a job in the log. If a worker has it, its key stays taken until the worker answers or its time is over.
func (e *edit) cancel(j *job) error {
	g, now := e.g, e.g.store.Now()
	isWithWorker, deadline := j.isWithWorker(now), g.snapshotOf(j).deadline
	if isWithWorker && g.order != Unordered {
		if err := g.joinLine(j); err != nil {
			return err
		}
	}
	e.leave(j)
	e.markCancelled(j.gq, j.offset, 1)
	e.claim(j, func() {
		j.interruptHandler(errCancelled)
		if isWithWorker && j.line != nil {
			g.cancel(j, deadline)
			g.forgetJob(j)
		} else {
			g.remove(j)
		}
	})
	return nil
}

// cancelUnread lets the group pass over a record.
func (e *edit) cancelUnread(gq *groupQueue, at int64) {
	e.markDone(gq, at)
	if gq.From != pops.FromTopic {
		e.markCancelled(gq, at, 1)
		return
	}
	e.markCancelled(gq, at, 0)
	e.then(func() { gq.cancelled.Add(at) })
}

// markCancelled lets the tools tell a cancelled job from an acknowledged one.
func (e *edit) markCancelled(gq *groupQueue, at int64, tries int32) {
	e.marks = append(e.marks, pops.Mark{Kind: pops.MarkCancelled, Queue: gq.QueueKey, Offset: at, Tries: tries})
}

// freeKey follows a worker's answer. If its job was cancelled, the next job of the key may start. The caller holds group.mu.
func (l Lease) freeKey() {
	if l.job.lease == l.number && l.job.state == cancelled {
		l.group.finish(l.job)
	}
}

// finishCancelled frees the keys of all cancelled jobs.
func (g *group) finishCancelled() {
	for _, j := range slices.Clone(g.timeline) {
		if j.state == cancelled {
			g.finish(j)
		}
	}
}

// ErrNotWaiting is documented in package workqueue.
var ErrNotWaiting = errors.New("the job waits for no retry")

// RetryNow ends the wait of a job for its retry. Without such a wait, it redrives the job's oldest dead letter.
func (q *Queue) RetryNow(ctx context.Context, id backlog.ID) error {
	return q.changeJob(ctx, id, func(j *joint, e *edit, w *whereabouts) error {
		isRetrying := slices.ContainsFunc(w.unread, func(at position) bool { return at.From != pops.FromTopic })
		refusal := fmt.Errorf("%w: it is unread", ErrNotWaiting)
		for _, open := range w.jobs {
			stage := backlog.StageOf(open.gq.QueueKey, e.g.snapshotOf(open).job(), j.view.Now)
			if stage == backlog.InFlight {
				refusal = fmt.Errorf("%w: it is running", ErrNotWaiting)
			}
			isRetrying = isRetrying || stage == backlog.Failed
			if open.state == delayed && open.deadline > j.view.Now {
				e.delay(open, open.until(j.view.Now))
			}
		}
		switch {
		case isRetrying || len(w.pulled) > 0:
			return j.copyRetries(ctx, q.key, w.pulled)
		case len(w.letters) == 0:
			return refusal
		}
		j.use = reserve.None
		if err := j.redriveLetter(e, w.letters[0]); err != nil {
			return err
		}
		e.endLetters(pops.MarkLetterRedriven, w.letters[0].At)
		return nil
	})
}

// changeJob calls f with the records of a job and an edit of its group, and makes the result durable.
func (q *Queue) changeJob(ctx context.Context, id backlog.ID, f func(*joint, *edit, *whereabouts) error) error {
	s := q.service
	change := func(j *joint) error {
		if q.open.Err() != nil {
			return context.Cause(q.open)
		}
		if err := j.awaitCopies(ctx, q.key, id); err != nil {
			return err
		}
		w, err := j.find(ctx, q.group.Load(), id)
		if err != nil {
			return err
		}
		return f(j, j.edit(q.key), w)
	}
	if _, err := q.current(ctx); err != nil {
		return err
	}
	write := func() error {
		for {
			err := s.asLeader(ctx, func() error {
				return s.store.PauseDelays(ctx, func() error { return s.jointlyAhead(ctx, partsOf(q.key), reserve.Completing, change) })
			})
			if !errors.Is(err, errCopyAhead) {
				return err
			}
			if err := s.awaitRecords(ctx, s.copied.end(id)); err != nil {
				return err
			}
		}
	}
	// A handler that cancels its own job thereby ends ctx, so the wait for the disk must outlast that.
	return grace.Do(ctx, s.Advancing, func(ctx context.Context) error {
		return s.store.Durably(ctx, func() error { return s.withRoom(ctx, write) })
	})
}

// errCopyAhead makes changeJob leave the turn, wait for a job's copy, and try again.
var errCopyAhead = errors.New("the last copy of the job has not reached its queue yet")

// awaitCopies returns nil if find would see all records of a job.
func (j *joint) awaitCopies(ctx context.Context, k pops.Key, id backlog.ID) error {
	if hasPulledRetries := len(j.view.QueueIDs(k.Pulled().Topic)) > 0; hasPulledRetries { // the delays copy those, without an edit
		return j.awaitEdits(ctx)
	}
	if j.copied.end(id) > j.store.Reader().Dispatched() {
		return errCopyAhead
	}
	return nil
}

// find returns the whereabouts of a job, or an error if it has none.
func (j *joint) find(ctx context.Context, g *group, id backlog.ID) (*whereabouts, error) {
	places, err := g.copiesOf(id)
	if err != nil {
		return nil, err
	}
	if at, ok := g.originalOf(id); ok {
		places = append(places, at)
	}
	w := new(whereabouts)
	for _, at := range places {
		if open := g.byKey[at.QueueKey].jobs[at.offset]; open != nil {
			w.jobs = append(w.jobs, open)
		} else {
			w.unread = append(w.unread, at)
		}
	}
	if err := j.findOthers(ctx, g, id, w); err != nil {
		return nil, err
	}
	if len(places)+len(w.pulled)+len(w.letters) == 0 {
		return nil, fmt.Errorf("%w: the job is unknown or finished", reader.ErrNotFound)
	}
	return w, nil
}

// originalOf returns the place of a message in the topic, if the group has yet to finish it there.
func (g *group) originalOf(id backlog.ID) (_ position, ok bool) {
	q := g.store.Reader().Queue(g.Topic, id.QueueID)
	first, end := g.store.Visible(q)
	if id.Offset < first || id.Offset >= end {
		return position{}, false
	}
	if u, err := q.Get(id.Offset); err == nil && u.IsFiller() {
		return position{}, false
	}
	gq := g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: id.QueueID})
	return position{gq.QueueKey, id.Offset}, gq.isUnfinished(id.Offset)
}

// findOthers adds the records of a job that lie in no queue of its group.
func (j *joint) findOthers(ctx context.Context, g *group, id backlog.ID, to *whereabouts) error {
	for _, part := range j.groups {
		if part != g {
			part.describe(j.view.Jobs)
		}
	}
	retries := g.retryQueues()[0]
	j.view.Jobs.Queues[g.Queue(retries.From, retries.ID)] = &pops.GroupQueue{Resets: retries.Resets}
	letters, err1 := j.view.DeadLettersOf(ctx, g.Key, id)
	scheduled, err2 := j.view.Scheduled(ctx, g.Key)
	sentBack, err3 := j.view.SentBack(ctx, g.Key)
	to.letters = letters
	to.pulled = slices.DeleteFunc(append(scheduled, sentBack...), func(w backlog.Work) bool { return w.Original.ID() != id })
	return errors.Join(err1, err2, err3)
}
