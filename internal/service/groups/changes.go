package groups

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Targets returns the reset of all readable queues to a time. The zero time is the start, and the future is the end.
func (s *Service) Targets(ctx context.Context, k pops.Key, at time.Time) (*backlog.Reset, error) {
	if err := s.store.WaitWritten(ctx); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return nil, err
	}
	r := &backlog.Reset{Time: math.MinInt64}
	if !at.Before(time.UnixMilli(s.store.Now() + 1)) {
		r.Time = math.MaxInt64
	} else if at.After(time.UnixMilli(0)) {
		r.Time = at.UnixMilli()
	}
	spans, err := s.Spans(k)
	for i := 0; i < len(spans) && err == nil; i++ {
		m := backlog.Move{Span: spans[i], To: spans[i].End}
		if r.Time == math.MinInt64 {
			m.To = m.First
		} else if r.Time < math.MaxInt64 && m.First < m.End {
			m.To, err = s.store.OffsetAt(ctx, names.Queue{Topic: k.Topic, ID: m.ID}, r.Time)
			m.To = min(m.To, m.End)
		}
		r.Moves = append(r.Moves, m)
	}
	return r, err
}

// Plan is Reset without a change.
func (s *Service) Plan(ctx context.Context, k pops.Key, r *backlog.Reset) (ended int, _ error) {
	err := s.survey(ctx, func(survey *admin.Survey) error {
		v, err := survey.View(ctx, k)
		if err != nil {
			return err
		}
		work, err := v.Plan(ctx, k, r)
		ended = len(work)
		return err
	})
	return ended, err
}

// Reset moves a group, completes r, and returns how many jobs and retries have ended.
func (s *Service) Reset(ctx context.Context, k pops.Key, r *backlog.Reset) (ended int, _ error) {
	if err := s.Check(k); err != nil {
		return 0, err
	}
	k = pops.Key{Topic: strings.Clone(k.Topic), Name: strings.Clone(k.Name)}
	moved := func(key pops.GroupQueueKey) bool {
		if key.Key != k {
			return false
		}
		return !r.Partial || slices.ContainsFunc(r.Moves, func(m backlog.Move) bool { return m.ID == key.ID })
	}
	err := s.move(ctx, moved, ErrMoved, func(stored func()) (err error) {
		ended, err = admin.Reset(ctx, s.Jobs, k, r, stored)
		return err
	})
	return ended, err
}

// Delete removes a group's offsets, jobs and retries in one step, and then its settings.
func (s *Service) Delete(ctx context.Context, group string) error {
	if err := s.CheckGroup(group); err != nil {
		return err
	}
	group = strings.Clone(group)
	moved := func(key pops.GroupQueueKey) bool { return key.Name == group }
	if err := s.move(ctx, moved, jobs.ErrDeleted, func(stored func()) error { return admin.DeleteGroup(ctx, s.Jobs, group, stored) }); err != nil {
		return err
	}
	s.Missed.Forget(func(k pops.Key) bool { return k.Name == group })
	s.Jobs.UnlistRetries(ctx, group)
	err := s.EditTable(context.WithoutCancel(ctx), func(t *config.SubscriptionGroups) bool {
		_, known := t.Table.Get(group)
		_, noted := t.Deleted.Get(group)
		t.Table.Delete(group)
		t.Forbidden.Delete(group)
		t.Deleted.Delete(group)
		return known || noted
	})
	if errors.Is(err, errTableKept) {
		return nil
	}
	return err
}

// move writes a change of some offsets while no consumer commits there, and then interrupts those consumers.
func (s *Service) move(ctx context.Context, moved func(pops.GroupQueueKey) bool, cause error, write func(stored func()) error) error {
	return s.store.Durably(ctx, func() error {
		end, err := s.readers.beginMove(ctx, moved, s.store.Progress())
		if err != nil {
			return err
		}
		stored := false
		err = write(func() { stored = true })
		end(stored || err == nil, cause) // a group without a commit has nothing to store, but may have loops
		s.Throttle.Announce()
		return err
	})
}

// Redrive returns the dead letters of a topic to their group.
func (s *Service) Redrive(ctx context.Context, k pops.Key) (n int64, _ error) {
	if err := cmp.Or(s.Check(k), s.store.AcceptsPuts()); err != nil {
		return 0, err
	}
	err := s.store.Durably(ctx, func() (err error) {
		n, err = admin.Redrive(ctx, s.Jobs, k)
		return err
	})
	return n, err
}
