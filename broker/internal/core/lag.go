package core

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Lags returns the status of each group in each listed topic that it consumes, without dead letters.
func (c *Core) Lags(ctx context.Context) ([]groups.Status, error) {
	keys, err := c.owner.Keys(ctx)
	if err != nil {
		return nil, err
	}
	return c.owner.Statuses(ctx, groups.WithRetries, slices.DeleteFunc(keys, func(k pops.Key) bool { return !c.topics.Serves(k.Topic) })...)
}
