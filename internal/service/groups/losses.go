package groups

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/missed"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Taking describes what retention is about to take.
type Taking struct {
	// Span returns the queue offsets that a queue loses.
	Span func(*consumequeue.Queue) backlog.Span
	// Jobs says that open jobs and retries may be among them.
	Jobs bool
}

// Losses returns what each group has not finished of the messages that retention is about to take.
func (s *Service) Losses(ctx context.Context, t Taking) (losses []missed.Loss, _ error) {
	spans := map[pops.Key][]backlog.Span{}
	for _, k := range s.knownKeys() {
		list := s.spansBehind(k, s.takingOf(k, t))
		if len(list) > 0 {
			spans[k] = list
		}
	}
	if len(spans) == 0 {
		return nil, nil
	}
	err := admin.Look(ctx, s.Jobs, func(survey *admin.Survey) error {
		for k, list := range spans {
			t := s.takingOf(k, t)
			v, err := survey.View(ctx, k)
			if err != nil {
				return err
			}
			work, err := s.takenWork(ctx, v, k, t)
			if err != nil {
				return err
			}
			for i := 0; i < len(list) && !t.Jobs; i++ {
				list[i].First = min(list[i].End, max(list[i].First, v.KeptBefore(k, list[i].ID)))
			}
			for _, q := range v.Sum(k, list, work).Queues {
				if n := q.Lag() - q.Kept; n > 0 {
					losses = append(losses, missed.Loss{Topic: k.Topic, Group: k.Name, QueueID: q.ID, Messages: n, Before: q.End})
				}
			}
		}
		return nil
	})
	return losses, err
}

// takingOf returns what retention takes from one group.
func (s *Service) takingOf(k pops.Key, t Taking) Taking {
	t.Jobs = t.Jobs || s.Jobs.MayExpire(k)
	return t
}

// knownKeys returns the groups that have offsets or an open work queue, and whose losses count.
func (s *Service) knownKeys() (keys []pops.Key) {
	seen := map[pops.Key]bool{}
	all := s.Jobs.OpenKeys()
	for _, o := range s.store.Progress().List() {
		all = append(all, pops.Key{Topic: o.Topic, Name: o.Group})
	}
	for _, k := range all {
		if !seen[k] && missed.Counts(k) {
			seen[k], keys = true, append(keys, k)
		}
	}
	return keys
}

// spansBehind returns the spans that are taken from a topic, by id, without those that the group's offset has passed.
func (s *Service) spansBehind(k pops.Key, t Taking) (spans []backlog.Span) {
	offsets := s.store.Progress().GroupOffsets(k.Topic, k.Name)
	for q := range s.store.Reader().Queues(k.Topic) {
		at, reads := offsets[q.ID()]
		_, end := q.Bounds()
		isFinished := at >= end && !t.Jobs
		mayBeParked := k == k.Pulled() && !reads // a work queue may share the topic
		if isFinished || mayBeParked {
			continue
		}
		span := t.Span(q)
		if t.Jobs || max(at, span.First) < span.End {
			spans = append(spans, span)
		}
	}
	slices.SortFunc(spans, func(a, b backlog.Span) int { return int(a.ID) - int(b.ID) })
	return spans
}

// takenWork returns the jobs and retries of a group whose present records are taken.
func (s *Service) takenWork(ctx context.Context, v *backlog.View, k pops.Key, t Taking) ([]backlog.Work, error) {
	if !t.Jobs {
		return nil, nil
	}
	work, err := v.Unfinished(ctx, k)
	return slices.DeleteFunc(work, func(w backlog.Work) bool {
		q := s.store.Reader().Queue(w.StoredTopic(), w.ID)
		if q == nil {
			return true
		}
		span := t.Span(q)
		return w.Offset < span.First || w.Offset >= span.End
	}), err
}
