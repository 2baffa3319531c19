package browser

import (
	"context"
	"time"
)

// fresh is how long a [Cache] keeps its value.
const fresh = 30 * time.Second

// Cache keeps the result of reading a whole store for a short time. It is safe for concurrent use.
type Cache[T any] struct {
	lock  chan struct{} // a channel, so that a waiting request can give up
	value *T
	at    time.Time
}

// NewCache returns an empty cache.
func NewCache[T any]() *Cache[T] { return &Cache[T]{lock: make(chan struct{}, 1)} }

// Get returns the value. It calls load if there is none, if it is old, or if again is true.
func (c *Cache[T]) Get(ctx context.Context, again bool, load func() (*T, error)) (*T, error) {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c.value == nil || again || time.Since(c.at) > fresh {
		value, err := load()
		if err != nil {
			return nil, err
		}
		c.value, c.at = value, time.Now()
	}
	return c.value, nil
}
