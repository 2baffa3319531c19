package groups

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// followed describes a pull consumer that has followed a reset. It may still commit a position from before.
type followed struct {
	target, served int64 // the queue offsets between which it has read since
	settled        bool  // it has committed or sought since, so all its commits count
}

// continuesAt reports whether a pull from a queue offset goes on from what the consumer has read since the reset.
func (f *followed) continuesAt(from int64) bool { return f.target <= from && from <= f.served }

// withReset calls f with readers.mu held. pending reports a reset to target that no pull consumer has followed.
func (s *Service) withReset(ctx context.Context, key pops.GroupQueueKey, f func(target int64, pending bool)) error {
	for r := &s.readers; ; {
		moves := r.moves.Load()
		target, pending, err := s.Jobs.Unfollowed(ctx, key)
		if err != nil {
			return err
		}
		r.mu.Lock()
		current := moves == r.moves.Load()
		if current {
			f(target, pending && r.pulls[key] == nil)
		}
		r.mu.Unlock()
		if current {
			return nil
		}
	}
}

// Redirect returns where a pull from a queue offset must continue. That is another offset until a pull has followed a reset.
func (s *Service) Redirect(ctx context.Context, key pops.GroupQueueKey, from int64) (to int64, _ error) {
	to, follows := from, false
	err := s.withReset(ctx, key, func(target int64, pending bool) {
		switch f := s.readers.pulls[key]; {
		case pending:
			to, follows = target, from == target
		case f != nil && !f.continuesAt(from):
			f.settled = true
		}
	})
	if follows {
		s.follow(ctx, key, &followed{target: to, served: to})
	}
	return to, err
}

// Settle lets the next commit count, whatever the last reset was. An old tool resets a group in that way.
func (s *Service) Settle(ctx context.Context, key pops.GroupQueueKey) {
	at, _ := s.store.Progress().Offset(key.Topic, key.Name, key.ID)
	s.follow(ctx, key, &followed{target: at, settled: true})
}

func (s *Service) follow(ctx context.Context, key pops.GroupQueueKey, f *followed) {
	key.Topic, key.Name = strings.Clone(key.Topic), strings.Clone(key.Name)
	first := false
	_ = s.withReset(ctx, key, func(target int64, pending bool) { // after an error the reset stays pending
		first = pending && target == f.target
		settlesEarlier := f.settled && s.readers.pulls[key] != nil
		if first || settlesEarlier {
			s.readers.pulls[key] = f
		}
	})
	if first {
		s.Jobs.Follow(ctx, key, f.target)
	}
}

// Served records that a pull has led its consumer from one queue offset to another.
func (s *Service) Served(key pops.GroupQueueKey, from, next int64) {
	s.readers.mu.Lock()
	defer s.readers.mu.Unlock()
	if f := s.readers.pulls[key]; f != nil && f.continuesAt(from) {
		f.served = max(f.served, next)
	}
}

// Commit stores a pull consumer's offset, and reports false instead if that is a position from before a reset.
func (s *Service) Commit(ctx context.Context, key pops.GroupQueueKey, offset int64) (stored bool, _ error) {
	err := s.withReset(ctx, key, func(_ int64, pending bool) {
		f := s.readers.pulls[key]
		if f != nil && f.target < offset && offset <= f.served {
			f.settled = true
		}
		mayBeStale := f != nil && !f.settled
		stored = !pending && !s.readers.isMoving(key) && !mayBeStale
		if stored {
			s.store.Progress().SetOffset(key.Topic, key.Name, key.ID, offset)
			s.Jobs.TrackReset(key.Topic, key.Name, key.ID, offset)
		}
	})
	return stored, err
}
