package wait

import (
	"context"
	"time"
)

// For waits until d has passed or ctx has ended. It reports whether ctx is still live.
func For(ctx context.Context, d time.Duration) bool { return Until(ctx, nil, d) }

// Until is like For, but a token in wake also ends the pause.
func Until(ctx context.Context, wake <-chan struct{}, d time.Duration) bool {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-wake:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// Signal leaves a token in a channel with room for one. It never blocks: a token that is already there wakes the reader too.
func Signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
