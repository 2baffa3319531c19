package jobs

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/engine/change"
)

// withRoom calls write, which adds records while it holds the turn. If a limit makes it wait, it waits here, where deletion can go on,
// and calls write again. So write must continue where it has stopped.
func (s *Service) withRoom(ctx context.Context, write func() error) error {
	for {
		err := write()
		short, mustWait := errors.AsType[*change.RoomError](err)
		if !mustWait {
			return err
		}
		if err := s.store.AwaitRoom(ctx, short); err != nil {
			return err
		}
	}
}
