package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/retention"
)

// Retention returns the rules in force.
func (s *Store) Retention() Retention {
	r := Retention(*s.retention.Rules())
	r.Hours = slices.Clone(r.Hours)
	return r
}

// SetRetention replaces all rules of [Options].Retention until the store closes. To change one, begin with [Store.Retention].
// It waits for a deletion in progress, so the old rules delete nothing after it has returned. The first round of the new rules
// starts at once, in the background. It works on a full disk. After an error, the old rules stay.
//
// The store keeps the sizes of its files, and refuses a MaxDisk that they cannot meet. A member of a broker group changes only
// its own rules, and keeps its Usage.
func (s *Store) SetRetention(ctx context.Context, r Retention) error {
	rules, errs := (*retention.Rules)(&r).WithDefaults()
	if err := cmp.Or(s.checkOpenForWriting(), ctx.Err(), errors.Join(errs...), checkMaxDisk(r.MaxDisk, s.sizes())); err != nil {
		return err
	}
	if s.writer.Propose != nil {
		rules.Usage = s.retention.Rules().Usage // it knows the disks of all members
	}
	return s.retention.Change(ctx, &rules, func(old *retention.Rules) error {
		if s.closed.Load() {
			return ErrClosed
		}
		if rules.KeepUnconsumed != old.KeepUnconsumed {
			if err := s.jobs.SubscribeAll(ctx); err != nil {
				return err
			}
			if err := s.rewriteNote(); err != nil {
				return err
			}
		}
		s.compactor.SetGarbage(rules.Garbage())
		return nil
	})
}
