package rocketstoretest

import (
	"context"
	"time"
)

// stopTimeout bounds how long the cleanup of a test waits for running requests.
const stopTimeout = 30 * time.Second

// TB is the part of testing.TB that this package uses.
type TB interface {
	Helper()
	Context() context.Context
	Cleanup(func())
	Fatalf(format string, args ...any)
}

// Start starts a cluster with the given topics, and stops it when the test ends. An error fails the test.
func Start(t TB, topics ...string) *Cluster {
	t.Helper()
	return StartWith(t, &Options{Topics: topics})
}

// StartWith is like [Start], with options.
func StartWith(t TB, o *Options) *Cluster {
	t.Helper()
	c, err := Open(t.Context(), o)
	if err != nil {
		t.Fatalf("rocketstoretest: %v", err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		if err := c.Close(ctx); err != nil {
			t.Fatalf("rocketstoretest: %v", err)
		}
	})
	return c
}
