package jobs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// pullGrace is how long a pull consumer has to commit the retries that it has received. Java commits every five seconds.
const pullGrace = 8 * time.Second

// RecordPulledRetries keeps the open queues of a group from taking over retries that a pull consumer has just received.
func (s *Service) RecordPulledRetries(group string) {
	if s.opened.Load() > 0 {
		s.pulled.Store(strings.Clone(group), time.Now())
	}
}

// takeOver gives an open group the retries that its pull consumers have left. The caller holds the turn.
func (s *Service) takeOver(ctx context.Context, g *group) error {
	pulled, ends := g.Pulled(), int64(0)
	for q := range s.store.Reader().Queues(pulled.Topic) {
		_, end := s.store.Visible(q)
		ends += end
	}
	if ends == g.takenOver || !s.hasRetryTopic(g.Key) {
		return nil
	}
	g.keepActive()
	if s.surveying.Held() || s.queueOf(pulled) != nil {
		return nil
	}
	if at, ok := s.pulled.Load(g.Name); ok {
		if time.Since(at.(time.Time)) < pullGrace {
			return nil
		}
		if pulledAgain := !s.pulled.CompareAndDelete(g.Name, at); pulledAgain {
			return nil
		}
	}
	err := s.jointly(ctx, []pops.Key{g.Key, pulled}, reserve.Completing, func(j *joint) error {
		work, err := j.view.SentBack(ctx, g.Key)
		if err != nil {
			return err
		}
		return j.copyRetries(ctx, g.Key, work)
	})
	if err == nil {
		g.takenOver = ends
		s.passEnded(ctx, pulled, pops.FromTopic)
	}
	return err
}

// Left returns those of the wanted groups that have jobs or unread retries of jobs.
func (s *Service) Left(wanted func(pops.Key) bool) []pops.Key {
	t := s.table.Load()
	if t == nil {
		return nil
	}
	groups := map[pops.Key]*group{}
	for k, g := range t.all() {
		if wanted(k) {
			groups[k] = g
		}
	}
	return keysWhere(groups, func(g *group) bool { return g.hasJobs() || g.hasUnreadCopies() })
}

func (g *group) hasUnreadCopies() bool {
	return slices.ContainsFunc(g.retryQueues(), func(gq *groupQueue) bool {
		first, end := g.store.Visible(g.store.Reader().Queue(gq.topic, gq.ID))
		return max(first, gq.next) < end
	})
}

// HandOver gives the due retries of a closed group to its pull consumers.
func (s *Service) HandOver(ctx context.Context, k pops.Key) {
	s.complain(s.asLeader(ctx, func() error {
		if s.queueOf(k) != nil || s.surveying.Held() {
			return nil
		}
		defer s.passEnded(ctx, s.groupsFor([]pops.Key{k})[0].Key, pops.FromRetry, pops.FromRetryV2)
		return s.jointly(ctx, []pops.Key{k}, reserve.Completing, func(j *joint) error {
			work, err := j.view.Copied(ctx, k)
			if err != nil {
				return err
			}
			return j.moveRetries(ctx, work, func(read *Stored, attempts int) error { return j.edit(k).addPulledCopy(read, attempts) })
		})
	}))
}

// copyRetries moves retries to the queue that a group of POP reads.
func (j *joint) copyRetries(ctx context.Context, k pops.Key, work []backlog.Work) error {
	return j.moveRetries(ctx, work, func(read *Stored, attempts int) error {
		return j.edit(k).addRetryCopy(&job{since: j.store.Now()}, read, 0, attempts)
	})
}

// moveRetries replaces retries by the copies that add makes. One that is too large for its copy stays, and is logged.
func (j *joint) moveRetries(ctx context.Context, work []backlog.Work, add func(read *Stored, attempts int) error) error {
	for i, w := range work {
		read, err := j.readCopy(j.view, names.Queue{Topic: w.StoredTopic(), ID: w.ID}, w.Offset, w.Original)
		if err != nil {
			return err
		}
		switch err := add(read, int(read.Message.ReconsumeTimes)); {
		case err == nil:
			j.endCopy(w.Place)
		case errors.Is(err, commitlog.ErrMessageIllegal):
			j.complain(err)
		default:
			return err
		}
		if (i+1)%maxEditJobs == 0 || j.full() {
			if err := j.commit(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
