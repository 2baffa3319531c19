package transfer

import (
	"context"
	"time"
)

// Pace waits until message n is due, at rate messages per second since began. A rate of 0 means no limit.
func Pace(ctx context.Context, began time.Time, n int, rate float64) error {
	if rate <= 0 {
		return ctx.Err()
	}
	return Sleep(ctx, time.Until(began.Add(time.Duration(float64(n)/rate*float64(time.Second)))))
}

// Sleep waits for d, or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
