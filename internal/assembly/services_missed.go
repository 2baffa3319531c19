package assembly

import (
	"context"
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/missed"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// This file counts what retention takes from the groups. The comment of internal/state/missed has the rule.

// loadMissed reads the counts. Damage costs only them.
func (s *Store) loadMissed() *missed.Table {
	table, err := missed.Load(s.fsys)
	if err != nil {
		s.opts.Logger.Warn("the counts of missed messages begin again", "err", err)
	}
	return table
}

// reviewMissed adds what others have deleted, before any group reads on.
func (s *Store) reviewMissed() {
	table := s.groups.Missed
	table.Forget(func(k pops.Key) bool { return len(s.progress.GroupOffsets(k.Topic, k.Name)) == 0 })
	start, _ := s.log.Bounds()
	table.CatchUp(start, s.progress.List(), func(k names.Queue) (from, to int64) {
		q := s.queues.Lookup(k.Topic, k.ID)
		if q == nil || s.compactor.Has(k.Topic) {
			return 0, 0
		}
		first, _ := s.Stored(q)
		return s.removals.Floor(q), first
	})
}

// saveMissed saves the counts if they have changed. They must not stop anything, so a failure waits for the next call.
func (s *Store) saveMissed() {
	if s.groups == nil { // the store is still being opened
		return
	}
	err := s.groups.Missed.Save(s.fsys)
	if err != nil && !errors.Is(err, syscall.ENOSPC) {
		s.opts.Logger.Warn("the counts of missed messages are not saved", "err", err)
	}
}

// findLosses returns what the groups would miss. A failure must not stop retention, so it is only logged.
func (s *Store) findLosses(ctx context.Context, t groups.Taking) []missed.Loss {
	losses, err := s.groups.Losses(ctx, t)
	if err != nil && ctx.Err() == nil {
		s.opts.Logger.Warn("missed messages may be left uncounted", "err", err)
	}
	return losses
}

// countTrims returns a function that counts what some trims of retention take. Call it once they are stored.
func (s *Store) countTrims(ctx context.Context, trims []catalog.Entry) (stored func()) {
	ends := map[names.Queue]int64{}
	for _, e := range trims {
		ends[names.Queue{Topic: e.Name, ID: e.QueueID}] = e.Before
	}
	losses := s.findLosses(ctx, groups.Taking{Span: func(q *consumequeue.Queue) backlog.Span {
		first, _ := s.Stored(q)
		return backlog.Span{ID: q.ID(), First: first, End: max(first, ends[names.Queue{Topic: q.Topic(), ID: q.ID()}])}
	}})
	return func() {
		s.groups.Missed.Add(0, losses...)
		s.saveMissed()
	}
}

// countLetters counts dead letters that have reached their age.
func (s *Store) countLetters(k pops.Key, n int) {
	s.groups.Missed.Add(0, missed.Loss{Topic: k.Topic, Group: k.Name, Messages: int64(n)})
	s.saveMissed()
}

// missedHolder counts what each deleted segment takes. Retention calls it for one segment at a time.
type missedHolder struct {
	service.NeedsNothing
	store  *Store
	losses []missed.Loss // of the segment that is about to go
}

// Secure counts while the messages are there. The members of a group count by the offsets that they have when they delete.
func (h *missedHolder) Secure(ctx context.Context, d service.Deletion) error {
	s := h.store
	if !d.Agreed && s.progress.HasMoreThan(0) {
		_ = s.ShareOffsets() // a store that no longer leads does not delete either
	}
	start, _ := s.log.Bounds()
	h.losses = s.findLosses(ctx, groups.Taking{Jobs: d.Loses, Span: func(q *consumequeue.Queue) backlog.Span {
		first, end := s.InLog(q)
		present, _ := q.MinFor(start) // the queues are trimmed after the last segment of a run, and that reports a failure
		after, _ := q.MinFor(d.Before)
		first = max(first, present)
		if k, ok := s.reader.KeptOf(q); ok && k.First < k.End() {
			after = min(after, k.First)
		}
		span := backlog.Span{ID: q.ID(), First: first, End: max(first, min(after, end))}
		if _, archived := s.tiered.Bounds(q); archived > first {
			span.First = min(archived, span.End)
		}
		if s.compactor.Has(q.Topic()) {
			span.End = span.First
		}
		return span
	}})
	return ctx.Err()
}

// Outlive records the losses once they are certain. If there are none, it saves that first: after a crash the saved offsets may
// be old, and would show losses.
func (h *missedHolder) Outlive(d service.Deletion, drop func() error) error {
	s := h.store
	if len(h.losses) == 0 {
		s.groups.Missed.Add(d.Before)
		s.saveMissed()
	}
	err := drop()
	if start, _ := s.log.Bounds(); start >= d.Before {
		s.groups.Missed.Add(start, h.losses...)
		s.saveMissed()
	}
	return err
}
