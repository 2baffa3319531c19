package rocketstore

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/service/inside"
)

// setLimits changes the limits on new messages and transactions.
func (s *Store) setLimits(ctx context.Context, l inside.Limits) {
	s.maxMessageSize.Store(l.MessageSize)
	_ = s.waitWritten(ctx) // while dispatch is stalled, the last transactions count as new
	s.engine.SetLimits(l.Checks)
}
