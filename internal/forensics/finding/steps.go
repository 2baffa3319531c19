package finding

import (
	"context"
	"errors"
)

// ErrStop ends a task early, for example because the caller stopped an iteration. It is no failure, and no task returns it.
var ErrStop = errors.New("stop")

// RunSteps calls the steps in order and stops at the first error.
func RunSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}
