package grace

import (
	"context"
	"sync/atomic"
)

// Steps counts the progress of work that has no measure of its own. It is safe for concurrent use.
type Steps struct{ count atomic.Int64 }

// Add counts one step.
func (s *Steps) Add() { s.count.Add(1) }

// Count is a [Progress].
func (s *Steps) Count() int64 { return s.count.Load() }

// Context returns a context that has the values of ctx and never ends. Each call of its method Err counts as a step, because
// a long loop asks that once a round, and a loop that hangs does not.
func (s *Steps) Context(ctx context.Context) context.Context {
	return counting{context.WithoutCancel(ctx), s}
}

type counting struct {
	context.Context
	steps *Steps
}

func (c counting) Err() error {
	c.steps.Add()
	return nil
}
