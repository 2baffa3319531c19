package jobs

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Unlist takes a topic and its retry topics from RocketMQ's table. The deletion of the topic must be durable, because RocketMQ
// drops the check points of a topic that its table lacks. If the table cannot be saved, as on a full disk, the service logs that
// and tries again later. It leaves a table alone that the program keeps.
func (s *Service) Unlist(ctx context.Context, topic string) error {
	ctx = context.WithoutCancel(ctx)
	return s.turn.Do(ctx, func() error {
		if !slices.Contains(s.leftover, topic) {
			s.leftover = append(s.leftover, topic)
		}
		if err := s.unlistLeftovers(ctx); err != nil {
			s.logger.Warn("a deleted topic is still listed; will retry", "topic", topic, "file", layout.Topics, "err", err)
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
		var all map[pops.Key]*group
		if t := s.table.Load(); t != nil {
			all = t.all()
		}
		groups := groupsOf(s.leftover[0], all)
		err := whilePaused(ctx, groups, func() error { return s.unlist(s.leftover[0], all) })
		if err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
		s.complain(s.saveOrders(slices.DeleteFunc(groups, func(g *group) bool { return g.queue != nil })))
	}
	return nil
}

// unlist edits the table, unless the topic has messages again. The groups of the topic stand still.
func (s *Service) unlist(topic string, all map[pops.Key]*group) error {
	s.Tables.Lock()
	defer s.Tables.Unlock()
	if s.lister.Load() != nil || s.isInUse(topic) {
		return nil
	}
	for _, g := range groupsOf(topic, all) {
		g.mu.Lock()
		g.listed.Queues = -1 // the next listing differs
		g.mu.Unlock()
		g.keepActive()
	}
	defer s.ReloadTables()
	header := config.Header{Line: s.store.Encoder().Dialect.Name}
	topics, groups := &config.Topics{Header: header}, &config.SubscriptionGroups{Header: header}
	if err := errors.Join(s.Files.LoadTable(topics), s.Files.LoadTable(groups)); err != nil {
		return err
	}
	before := topics.Table.Len()
	topics.Table.Delete(topic)
	for name := range groups.Table.All() { // the group table lacks the groups that were closed without a job
		k := pops.Key{Topic: topic, Name: name}
		_, clashes := groups.Table.Get(name + "_" + topic)
		for _, from := range []pops.From{pops.FromRetry, pops.FromRetryV2} {
			retries := k.TopicOf(from)
			if _, listed := topics.Table.Get(retries); !listed || s.isInUse(retries) {
				continue
			}
			shared := false
			if from == pops.FromRetry { // only the name with "_" is ambiguous
				shared = clashes || s.sharesRetries(k, all)
			}
			if !shared {
				topics.Table.Delete(retries)
			}
		}
	}
	if topics.Table.Len() == before {
		return nil
	}
	return s.Files.SaveTable(topics)
}

// UnlistRetries takes the retry topics of a deleted group from RocketMQ's table, which each new group would otherwise write again.
// The deletion must be durable, because RocketMQ serves no retry topic that its table lacks. A failure is only logged.
// It leaves a table alone that the program or a broker keeps.
func (s *Service) UnlistRetries(ctx context.Context, name string) {
	err := s.turn.Do(context.WithoutCancel(ctx), func() error { return s.unlistRetries(name) })
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		s.logger.Warn("the retry topics of a deleted group are still listed; delete the group again", "group", name, "file", layout.Topics, "err", err)
	}
}

// unlistRetries edits the table, unless the group is in use again. The caller holds the turn.
func (s *Service) unlistRetries(name string) error {
	if s.lister.Load() != nil || s.table.Load() == nil || s.isKnown(name) {
		return nil
	}
	if s.isInUse(pops.Key{Name: name}.DeadLetters()) { // a redrive makes retries of them
		return nil
	}
	s.Tables.Lock()
	defer s.Tables.Unlock()
	header := config.Header{Line: s.store.Encoder().Dialect.Name}
	topics, groups := &config.Topics{Header: header}, &config.SubscriptionGroups{Header: header}
	if err := errors.Join(s.Files.LoadTable(topics), s.Files.LoadTable(groups)); err != nil {
		return err
	}
	isOtherGroup := func(other string) bool {
		_, listed := groups.Table.Get(other)
		return other != name && (listed || s.isKnown(other))
	}
	removed := topics.Table.DeleteFunc(func(topic string) bool {
		_, isOwn := names.CutPopRetry(topic, name)
		if !isOwn || s.store.Encoder().Compacted.Has(topic) { // the entry of a compacted topic holds its policy
			return false
		}
		return !slices.ContainsFunc(possibleOwners(topic), isOtherGroup)
	})
	if removed == 0 {
		return nil
	}
	defer s.entries.Outdate()
	return s.Files.SaveTable(topics)
}

// isKnown reports whether a group of that name is open, or has offsets or jobs. The caller holds the turn, and there is a group table.
func (s *Service) isKnown(name string) bool {
	for _, g := range s.table.Load().named(name) {
		g.mu.Lock()
		works := g.isWorking()
		g.mu.Unlock()
		if works {
			return true
		}
	}
	return len(s.store.Progress().Topics(name)) > 0
}

// possibleOwners returns the groups that may use a retry topic. For example, %RETRY%a_b serves the group a in the topic b, and the
// pull consumers of the group a_b.
func possibleOwners(retryTopic string) (groups []string) {
	joined := strings.TrimPrefix(retryTopic, names.RetryPrefix)
	for i, c := range joined {
		if c == '_' || c == '+' {
			groups = append(groups, joined[:i])
		}
	}
	return append(groups, joined)
}

// isInUse reports whether a topic has had a message or a policy since it was last deleted.
func (s *Service) isInUse(topic string) bool {
	for q := range s.store.Reader().Queues(topic) {
		if !s.Removals.IsDeleted(q) {
			return true
		}
	}
	return s.store.Encoder().Compacted.Has(topic)
}
