package jobs

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Unlist takes a topic and its retry topics from RocketMQ's table. The deletion of the topic must be durable, because RocketMQ
// drops the check points of a topic that its table lacks. If the table cannot be saved, as on a full disk, the service logs that
// and tries again later. It leaves a table alone that the program keeps.
func (s *Service) Unlist(ctx context.Context, topic string) error {
	ctx = context.WithoutCancel(ctx)
	return s.Turn.Do(ctx, func() error {
		if !slices.Contains(s.leftover, topic) {
			s.leftover = append(s.leftover, topic)
		}
		if err := s.unlistLeftovers(ctx); err != nil {
			s.Logger.Warn("a deleted topic is still listed; will retry", "topic", topic, "file", layout.Topics, "err", err)
			signal(s.nudged)
		}
		return nil
	})
}

// retryUnlisting returns the time until the next attempt, or 0 if none is needed. The caller holds the turn.
func (u *upkeep) retryUnlisting(ctx context.Context) time.Duration {
	if len(u.leftover) > 0 && !time.Now().Before(u.nextUnlisting) {
		u.nextUnlisting = time.Now().Add(sweepEvery)
		_ = u.unlistLeftovers(ctx) // Unlist has logged it
	}
	if len(u.leftover) == 0 {
		return 0
	}
	return sweepEvery
}

// unlistLeftovers stops at the first failure. The caller holds the turn.
func (s *Service) unlistLeftovers(ctx context.Context) error {
	for ; len(s.leftover) > 0; s.leftover = s.leftover[1:] {
		var all map[pops.Key]*Group
		if t := s.table.Load(); t != nil {
			all = t.all()
		}
		groups := groupsOf(s.leftover[0], all)
		err := whilePaused(ctx, groups, func() error {
			if s.Tables.Lister() != nil {
				return nil
			}
			for _, g := range groups {
				g.mu.Lock()
				g.listed.Queues = -1 // the next listing differs
				g.mu.Unlock()
				g.keepActive()
			}
			return s.Tables.Unlist(s.leftover[0], func(k pops.Key) bool { return s.sharesRetries(k, all) })
		})
		if err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		s.Complain(s.saveOrders(slices.DeleteFunc(groups, func(g *Group) bool { return g.queue != nil })))
	}
	return nil
}

// UnlistRetries takes the retry topics of a deleted group from RocketMQ's table, which each new group would otherwise write again.
// The deletion must be durable, because RocketMQ serves no retry topic that its table lacks. A failure is only logged.
// It leaves a table alone that the program or a broker keeps.
func (s *Service) UnlistRetries(ctx context.Context, name string) {
	err := s.Turn.Do(context.WithoutCancel(ctx), func() error {
		if s.table.Load() == nil {
			return nil
		}
		return s.Tables.UnlistRetries(name, s.isKnown)
	})
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		s.Logger.Warn("the retry topics of a deleted group are still listed; delete the group again", "group", name, "file", layout.Topics, "err", err)
	}
}

// isKnown reports whether a group of that name is open, or has offsets or jobs. The caller holds the turn, and there is a group table.
func (s *Service) isKnown(name string) bool {
	for _, g := range s.table.Load().named(name) {
		g.mu.Lock()
		works := g.IsWorking()
		g.mu.Unlock()
		if works {
			return true
		}
	}
	return len(s.Store.Progress().Topics(name)) > 0
}
