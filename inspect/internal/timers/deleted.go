package timers

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
	"github.com/rocketstore/rocketstore/inspect/internal/removal"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// endDeleted ends the waiting timers of deleted topics. A store writes their notes only later.
func (t *state) endDeleted(ctx context.Context) error {
	if t.index.Waiting(timerindex.Messages).Len() == 0 {
		return nil
	}
	removals, err := t.deletions(ctx)
	if removals == nil {
		return err
	}
	return t.eachWaiting(ctx, timerindex.Messages, func(r *commitlog.Record) {
		if _, removed := removals.RemovalOf(r); removed {
			t.index.End(r.QueueOffset)
			t.deleted = append(t.deleted, r.QueueOffset)
		}
	})
}

// deletions returns the catalog if the log has the deletion of a topic, and otherwise nil.
func (t *state) deletions(ctx context.Context) (*removal.Catalog, error) {
	c, err := removal.ReadCatalog(ctx, t.dir, finding.Ignore)
	if err != nil || !slices.ContainsFunc(c.Removals(), func(e catalog.Entry) bool { return e.Kind == catalog.DeleteTopic && e.At >= c.LogStart }) {
		return nil, err
	}
	return c, nil
}

// waitedAtDeletion returns the sorted queue offsets of the timers that still waited when their topic was deleted.
func (t *state) waitedAtDeletion(ctx context.Context) ([]int64, error) {
	removals, err := t.deletions(ctx)
	if removals == nil {
		return nil, err
	}
	waited := slices.Clone(t.deleted)
	for at, end := t.Bounds(names.TimerDoneTopic, 0); at < end; at++ {
		r, err := t.intact(names.TimerDoneTopic, at)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		var note timerindex.DoneList
		if r == nil || note.Decode(r.Body) != nil {
			continue
		}
		notedAt := r.PhysicalOffset
		for _, done := range note.Done {
			if r, err = t.intact(names.TimerTopic, done); err != nil {
				return nil, err
			} else if r == nil {
				continue
			}
			if e, removed := removals.RemovalOf(r); removed && e.At < notedAt {
				waited = append(waited, done)
			}
		}
	}
	slices.Sort(waited)
	return waited, nil
}
