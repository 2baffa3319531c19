package producer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// permits bound the asynchronous sends in flight.
type permits struct {
	maxCount int
	maxBytes int64

	mu    sync.Mutex
	count int
	bytes int64
	room  wait.Bell // rings when a permit is released
}

// acquire waits for a permit until patience elapses or a context ends. A message larger than maxBytes is admitted alone.
func (l *permits) acquire(ctx, owner context.Context, bytes int64, patience time.Duration) (waited bool, err error) {
	room := l.try(bytes)
	if room == nil {
		return false, nil
	}
	if patience <= 0 {
		return false, fmt.Errorf("%w: %d sends or %d bytes", ErrTooManyRequests, l.maxCount, l.maxBytes)
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for room != nil {
		select {
		case <-room:
			room = l.try(bytes)
		case <-timer.C:
			return true, fmt.Errorf("%w: %d sends or %d bytes: %w: no permit within %v", ErrTooManyRequests, l.maxCount, l.maxBytes, ErrTimeout, patience)
		case <-ctx.Done():
			return true, errors.Join(ErrTooManyRequests, ctx.Err())
		case <-owner.Done():
			return true, fmt.Errorf("%w: shut down while waiting for a permit: %w", ErrTooManyRequests, ErrClosed)
		}
	}
	return true, nil
}

// try acquires a permit and returns nil, or returns a channel to wait on.
func (l *permits) try(bytes int64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 || l.count < l.maxCount && l.bytes+bytes <= l.maxBytes {
		l.count++
		l.bytes += bytes
		return nil
	}
	return l.room.Listen()
}

func (l *permits) release(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count--
	l.bytes -= bytes
	l.room.Ring()
}
