package service

import (
	"context"
	"sync"
)

// Turn is a lock that may be held during a commit or a pause. A sync.Mutex would ignore the contexts of those who wait, and
// stop the clock of package testing/synctest.
type Turn chan struct{}

// NewTurn returns a free turn.
func NewTurn() Turn { return make(Turn, 1) }

// Lock waits for the turn, however long that takes.
func (t Turn) Lock() { t <- struct{}{} }

// Unlock ends the turn.
func (t Turn) Unlock() { <-t }

// Held reports whether anyone has the turn.
func (t Turn) Held() bool { return len(t) > 0 }

// Do calls f with the turn held, unless ctx ends first.
func (t Turn) Do(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil { // the select would choose at random
		return err
	}
	select {
	case t <- struct{}{}:
		defer t.Unlock()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Await is c.Wait that also ends with ctx.
func Await(ctx context.Context, c *sync.Cond) error {
	stop := context.AfterFunc(ctx, func() {
		c.L.Lock()
		defer c.L.Unlock()
		c.Broadcast()
	})
	defer stop()
	c.Wait()
	return ctx.Err()
}
