package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/throttle"
)

// Keeper holds the table of groups in memory, as a broker does. It saves each change with Store.SaveTable.
type Keeper interface {
	Read(read func(*config.SubscriptionGroups))
	// Edit saves the table if edit reports a change.
	Edit(edit func(*config.SubscriptionGroups) bool) error
}

// KeepWith makes the service use a keeper instead of the file, until undo is called.
func (s *Service) KeepWith(k Keeper) (undo func()) {
	s.keeper.Store(&k)
	s.Throttle.Reload()
	return func() {
		s.keeper.CompareAndSwap(&k, nil)
		s.Throttle.Reload()
	}
}

// SetPaused pauses or resumes a group.
func (s *Service) SetPaused(ctx context.Context, group string, paused bool) error {
	return s.editGroup(ctx, group, paused, func(g *config.Group) { g.ConsumeEnable = !paused })
}

// SetRate limits the messages that a group gets each second.
func (s *Service) SetRate(ctx context.Context, group string, perSecond float64) error {
	if err := throttle.CheckRate(perSecond); err != nil {
		return err
	}
	return s.editGroup(ctx, group, perSecond > 0, func(g *config.Group) { throttle.SetRate(g, perSecond) })
}

func (s *Service) editGroup(ctx context.Context, group string, create bool, edit func(*config.Group)) error {
	if err := cmp.Or(s.CheckGroup(group), ctx.Err()); err != nil {
		return err
	}
	if err := s.AwaitServing(ctx); err != nil {
		return err
	}
	_ = s.Jobs.Tables.EnterGroups() // only a work queue knows whether its group is ordered; the next tick reports a failure
	return s.EditTable(ctx, func(t *config.SubscriptionGroups) bool {
		if _, known := t.Table.Get(group); !known && create {
			t.Table.Set(strings.Clone(group), config.NewGroup(strings.Clone(group)))
		}
		g, known := t.Table.Get(group)
		if known {
			edit(g)
		}
		return known
	})
}

// AwaitServing returns nil once the store leads, or its reason to refuse changes.
func (s *Service) AwaitServing(ctx context.Context) error {
	for !s.store.Serves() {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.Jobs.AwaitLead(ctx); err != nil {
			return err
		}
	}
	return nil
}

var errTableKept = fmt.Errorf("%w: the program keeps %s; change that table, and call SaveTable", errors.ErrUnsupported, layout.Groups)

// EditTable changes the table of groups, wherever it is kept.
func (s *Service) EditTable(ctx context.Context, edit func(*config.SubscriptionGroups) bool) error {
	if k := s.keeper.Load(); k != nil {
		return (*k).Edit(edit)
	}
	return s.editing.Do(ctx, func() error {
		t := &config.SubscriptionGroups{Line: s.store.Encoder().Dialect.Name}
		if err := s.store.LoadTable(t); errors.Is(err, errors.ErrUnsupported) {
			return errTableKept
		} else if err != nil || !edit(t) {
			return err
		}
		if t.Version == nil {
			t.Version = new(config.DataVersion)
		}
		t.Version.Advance(s.store.Now()) // RocketMQ's slaves copy only a new version
		defer s.Reload(t.File())
		return s.store.SaveTable(t)
	})
}

// readTable calls read with the table of groups. A damaged file counts as empty, so that consumers go on.
func (s *Service) readTable(read func(*config.SubscriptionGroups)) error {
	if k := s.keeper.Load(); k != nil {
		(*k).Read(read)
		return nil
	}
	t := new(config.SubscriptionGroups)
	switch err := s.store.SavedTable(t); {
	case err == nil:
		read(t)
	case isDamaged(err):
		s.logger.Error("pauses and rates of consumer groups are unknown; correct or remove the file", "err", err)
	case !errors.Is(err, errors.ErrUnsupported):
		return err
	}
	return nil
}

// loadRules returns the rules that hold now.
func (s *Service) loadRules() (map[string]throttle.Rules, error) {
	if !s.store.Serves() {
		return nil, nil
	}
	return s.AllRules()
}

// AllRules returns the rules of the groups that have any.
func (s *Service) AllRules() (map[string]throttle.Rules, error) {
	all := map[string]throttle.Rules{}
	return all, s.readTable(func(t *config.SubscriptionGroups) {
		for name, g := range t.Table.All() {
			r, err := throttle.RulesOf(g)
			if err != nil {
				s.logger.Error("a rate is ignored", "file", layout.Groups, "err", err)
			}
			if r != (throttle.Rules{}) {
				all[name] = r
			}
		}
	})
}

// Rules returns the pause and the rate of a group.
func (s *Service) Rules(group string) (throttle.Rules, error) {
	if s.store.Serves() {
		return s.Throttle.Rules(group)
	}
	all, err := s.AllRules()
	return all[group], err
}

func isDamaged(err error) bool {
	_, damaged := errors.AsType[*config.DamageError](err)
	return damaged
}
