package groups

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// followed describes a pull consumer that has followed a reset. It may still commit a position from before.
type followed struct {
	target, served int64 // the queue offsets between which it has read since
	settled        bool  // it has committed or sought since, so all its commits count
}

// continuesAt reports whether a pull from a queue offset goes on from what the consumer has read since the reset.
func (f *followed) continuesAt(from int64) bool { return f.target <= from && from <= f.served }

// hasServed reports whether a commit can come from what the consumer has read since the reset.
func (f *followed) hasServed(offset int64) bool { return f.target < offset && offset <= f.served }

// serve records that a pull has led the consumer from one queue offset to another. f may be nil.
func (f *followed) serve(from, next int64) {
	if f != nil && f.continuesAt(from) {
		f.served = max(f.served, next)
	}
}

// cloneKey returns a key that does not retain a request.
func cloneKey(key pops.GroupQueueKey) pops.GroupQueueKey {
	key.Topic, key.Name = strings.Clone(key.Topic), strings.Clone(key.Name)
	return key
}

// withReset calls f with readers.mu held. pending reports a reset to target that no pull consumer has followed.
func (s *Service) withReset(ctx context.Context, key pops.GroupQueueKey, f func(target int64, pending bool)) error {
	for r := &s.readers; ; {
		moves := r.moves.Load()
		target, pending, err := admin.Unfollowed(ctx, s.Jobs, key)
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

// Redirect returns where a pull from a queue offset must continue. That is another offset until a pull has followed a reset,
// and until its client has followed a restore. Only a restore calls client.
func (s *Service) Redirect(ctx context.Context, key pops.GroupQueueKey, from int64, client func() Client) (to int64, _ error) {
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
	if err != nil || to != from {
		return to, err
	}
	return s.redirectRestored(key, from, client)
}

// Settle lets the next commit count, whatever the last reset was. An old tool resets a group in that way.
func (s *Service) Settle(ctx context.Context, key pops.GroupQueueKey) {
	at, _ := s.store.Progress().Offset(key.Topic, key.Name, key.ID)
	s.follow(ctx, key, &followed{target: at, settled: true})
	s.settleRestored(key)
}

func (s *Service) follow(ctx context.Context, key pops.GroupQueueKey, f *followed) {
	key = cloneKey(key)
	first := false
	_ = s.withReset(ctx, key, func(target int64, pending bool) { // after an error the reset stays pending
		first = pending && target == f.target
		settlesEarlier := f.settled && s.readers.pulls[key] != nil
		if first || settlesEarlier {
			s.readers.pulls[key] = f
		}
	})
	if first {
		admin.Follow(ctx, s.Jobs, key, f.target)
	}
}

// Served records that a pull has led its consumer from one queue offset to another.
func (s *Service) Served(key pops.GroupQueueKey, from, next int64, client func() Client) {
	s.servedRestored(key, from, next, client)
	s.readers.mu.Lock()
	defer s.readers.mu.Unlock()
	s.readers.pulls[key].serve(from, next)
}

// Commit stores a pull consumer's offset, and reports false instead if that is a position from before a reset or a restore.
func (s *Service) Commit(ctx context.Context, key pops.GroupQueueKey, offset int64, client func() Client) (stored bool, _ error) {
	if stale, err := s.isFromBeforeRestore(key, offset, client); err != nil || stale {
		return false, err
	}
	err := s.withReset(ctx, key, func(_ int64, pending bool) {
		f := s.readers.pulls[key]
		if f != nil && f.hasServed(offset) {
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
