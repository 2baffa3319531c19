package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// This file changes the work that an operator has chosen from a list of records. The group may be open or closed. A record's copy
// and its mark are in one batch, so a crash leaves each record changed or as it was.

// Chosen is a record of a group's work. Job is set for a job or its retry copy, Pulled for the retry of a pull consumer, and
// neither for a dead letter.
type Chosen struct {
	// Job finds the work even if it has moved to another copy since the list was made.
	Job    *jobid.ID
	Pulled *pops.Place
	Letter int64 // its queue offset

	// Changed is set once the change is stored. Err says why this record alone was refused.
	Changed bool
	Err     error
}

// CancelChosen ends some work of a group. It does not wait for the disk.
func CancelChosen(ctx context.Context, s *jobs.Service, k pops.Key, list []*Chosen) error {
	return changeChosen(ctx, s, k, reserve.Removal, list, func(j *jobs.Joint, w *whereabouts) (bool, error) {
		return true, cancelAll(j, j.Edit(k), w)
	})
}

// RetryChosen redrives dead letters, and ends the waits of jobs for their retries. It does not wait for the disk.
func RetryChosen(ctx context.Context, s *jobs.Service, k pops.Key, list []*Chosen) error {
	return changeChosen(ctx, s, k, reserve.None, list, func(j *jobs.Joint, w *whereabouts) (bool, error) {
		if len(w.letters) > 0 {
			return true, redriveAlone(ctx, j, j.Edit(k), w.letters[0])
		}
		return endWaits(j.Edit(k), w.jobs, j.View.Now), nil
	})
}

// changeChosen calls change for each record that is still pending.
func changeChosen(ctx context.Context, s *jobs.Service, k pops.Key, use reserve.Use, list []*Chosen,
	change func(*jobs.Joint, *whereabouts) (changed bool, _ error),
) error {
	if err := pops.CheckTakeover(s.FS); err != nil {
		return err
	}
	changeAll := func(j *jobs.Joint) error {
		f, err := newFinder(ctx, j, k)
		if err != nil {
			return err
		}
		for _, c := range list {
			if c.Changed { // before a wait for room
				continue
			}
			w, err := f.find(j.Edit(k).Group, c)
			changed := false
			if err == nil && !w.isEmpty() {
				changed, err = change(j, w)
			}
			switch {
			case errors.Is(err, commitlog.ErrMessageIllegal):
				c.Err = err
			case err != nil:
				return err
			case changed:
				j.Edit(k).Then(func() { c.Changed = true })
			}
			if err := j.MakeRoom(ctx); err != nil {
				return err
			}
		}
		return nil
	}
	return s.WithRoom(ctx, func() error {
		return s.AsLeader(ctx, func() error {
			if err := s.Store.PauseDelays(ctx, func() error { return s.Jointly(ctx, jobs.PartsOf(k), use, changeAll) }); err != nil {
				return err
			}
			s.PassEnded(ctx, k, pops.FromRetry, pops.FromRetryV2)
			s.PassEnded(ctx, k.Pulled(), pops.FromTopic)
			s.SaveForRocketMQ(false, k)
			return nil
		})
	})
}

// finder finds chosen records while their group stands still. It returns each piece of work once.
type finder struct {
	letters []backlog.Copy
	pulled  map[pops.Place]backlog.Work
	seen    map[any]bool // positions of jobs, and queue offsets of letters
}

func newFinder(ctx context.Context, j *jobs.Joint, k pops.Key) (*finder, error) {
	letters, err1 := j.View.DeadLetters(ctx, k)
	scheduled, err2 := j.View.Scheduled(ctx, k)
	sentBack, err3 := j.View.SentBack(ctx, k)
	f := &finder{letters: letters, pulled: map[pops.Place]backlog.Work{}, seen: map[any]bool{}}
	for _, w := range slices.Concat(scheduled, sentBack) {
		f.pulled[w.Place] = w
	}
	return f, errors.Join(err1, err2, err3)
}

func (f *finder) find(g *jobs.Group, c *Chosen) (*whereabouts, error) {
	w := new(whereabouts)
	switch {
	case c.Pulled != nil:
		if work, ok := f.pulled[*c.Pulled]; ok {
			w.pulled = append(w.pulled, work)
			delete(f.pulled, work.Place)
		}
	case c.Job != nil:
		return f.findJob(g, *c.Job)
	default:
		i, ok := slices.BinarySearchFunc(f.letters, c.Letter, func(l backlog.Copy, at int64) int { return cmp.Compare(l.At, at) })
		if ok && !f.repeats(c.Letter) {
			w.letters = f.letters[i : i+1]
		}
	}
	return w, nil
}

// findJob goes by positions, because a timed job that has arrived answers to its place in the topic too.
func (f *finder) findJob(g *jobs.Group, id jobid.ID) (*whereabouts, error) {
	w, err := findInQueues(g, id)
	if err != nil {
		return nil, err
	}
	w.jobs = slices.DeleteFunc(w.jobs, func(j *board.Job) bool { return f.repeats(j.Position()) })
	w.unread = slices.DeleteFunc(w.unread, func(at board.Position) bool { return f.repeats(at) })
	return w, nil
}

// repeats notes a piece of work, and reports whether it was found before.
func (f *finder) repeats(work any) bool {
	seen := f.seen[work]
	f.seen[work] = true
	return seen
}

// endWaits lets the jobs that wait for a retry come at once, and reports whether there were any.
func endWaits(e *jobs.Edit, list []*board.Job, now int64) (found bool) {
	for _, open := range list {
		if open.State == board.Delayed && open.Deadline > now {
			e.Delay(open, open.Until(now))
			found = true
		}
	}
	return found
}
