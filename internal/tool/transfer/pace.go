package transfer

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Pace waits until message n is due, at rate messages per second since began. A rate of 0 means no limit.
func Pace(ctx context.Context, began time.Time, n int, rate float64) error {
	if rate > 0 {
		wait.For(ctx, time.Until(began.Add(time.Duration(float64(n)/rate*float64(time.Second)))))
	}
	return ctx.Err()
}
