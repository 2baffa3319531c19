// Package grouptest opens a store as the member of a broker group that a test plays.
package grouptest

import (
	"cmp"
	"context"
	"errors"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
)

// Open opens a member of a group. The options may be nil.
func Open(ctx context.Context, dir string, o *rocketstore.Options, group assembly.Replicator) (*assembly.Store, error) {
	wired := *cmp.Or(o, &rocketstore.Options{})
	wired.Wiring.Group = group
	s, err := rocketstore.OpenContext(ctx, dir, &wired)
	return (*assembly.Store)(s), err
}

// SharesOnlyTheLog is embedded in a group that keeps neither tables nor offsets.
type SharesOnlyTheLog struct{}

// LoadTable returns [errors.ErrUnsupported].
func (SharesOnlyTheLog) LoadTable(config.Table) error { return errors.ErrUnsupported }

// ShareOffsets does nothing.
func (SharesOnlyTheLog) ShareOffsets() error { return nil }

// CheckUpgraded returns nil, because such a group has one release.
func (SharesOnlyTheLog) CheckUpgraded() error { return nil }
