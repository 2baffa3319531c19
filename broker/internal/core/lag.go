package core

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Lags returns the status of each group in each listed topic that it consumes, without dead letters and deleted groups.
func (c *Core) Lags(ctx context.Context) ([]groups.Status, error) {
	keys, err := c.owner.Keys(ctx)
	if err != nil {
		return nil, err
	}
	gone := func(k pops.Key) bool { return !c.topics.Serves(k.Topic) || c.groups.IsDeleted(k.Name) }
	return c.owner.Statuses(ctx, groups.WithRetries, slices.DeleteFunc(keys, gone)...)
}

// noteDeleted keeps the offsets and jobs that a deleted group leaves behind out of the lags, and drops its counts of jobs.
func (c *state) noteDeleted(ctx context.Context, name string) {
	keys, _ := c.owner.Keys(ctx) // unreadable jobs must not prevent the deletion; the keys of the offsets are still there
	withOffsets := map[string]bool{}
	for _, k := range keys {
		withOffsets[k.Name] = true
	}
	c.groups.NoteDeleted(name, withOffsets)
	c.owner.Jobs.ForgetCounts(func(k pops.Key) bool { return k.Name == name })
}
