package remoting

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Every calls f after the time first, then again a period after the end of each call, and whenever kick has a token (nil:
// never), until ctx ends.
func Every(ctx context.Context, first, period time.Duration, kick <-chan struct{}, f func()) {
	for pause := first; wait.Until(ctx, kick, pause); pause = period {
		f()
	}
}
