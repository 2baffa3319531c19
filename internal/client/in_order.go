package client

import "context"

type inOrderKey struct{}

// InOrder returns a context for asynchronous sends that must not overtake each other. Such a send gets only one try.
// If that try must wait for a route, a connection or a full socket, the caller waits too.
func InOrder(ctx context.Context) context.Context { return context.WithValue(ctx, inOrderKey{}, true) }

// IsInOrder reports whether a context comes from [InOrder].
func IsInOrder(ctx context.Context) bool { return ctx.Value(inOrderKey{}) != nil }
