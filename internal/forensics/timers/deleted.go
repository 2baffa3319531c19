package timers

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
)

// endDeleted ends the waiting timers of deleted topics.
func (t *state) endDeleted(ctx context.Context) error {
	if t.index.Waiting(timerindex.Messages).Len() == 0 {
		return nil
	}
	removals, err := t.deletions(ctx)
	if removals == nil {
		return err
	}
	t.deleted, err = t.index.EndRemoved(ctx, t, t.index.Waiting(timerindex.Messages).All(), func(r *commitlog.Record) bool {
		_, removed := removals.RemovalOf(r)
		return removed
	})
	return err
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
	listed, err := timerindex.ListedAfterRemoval(ctx, t, func(r *commitlog.Record) (int64, bool) {
		e, removed := removals.RemovalOf(r)
		return e.At, removed
	})
	return slices.Sorted(slices.Values(append(listed, t.deleted...))), err
}
