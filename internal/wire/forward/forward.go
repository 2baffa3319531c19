// Package forward connects a member's broker with its group's port, for the requests that a follower passes to its leader.
// It keeps that link out of the API of package replicated.
package forward

import (
	"context"
	"net"
)

// Link holds what the broker and the member offer each other.
type Link struct {
	// Serves reports whether the broker takes connections now.
	Serves func() bool
	// Adopt takes over a connection from a follower. Its RemoteAddr is the client's. Adopt must not block.
	Adopt func(net.Conn)
	// Plain lets Dial use the client port of a leader whose release has no such link. That leader sees the follower's address.
	Plain bool

	// Dial connects to the leader's broker for the client at an address. The connection closes when the leader changes.
	// replicated.Start sets it.
	Dial func(ctx context.Context, client string) (net.Conn, error)
}

type linkKey struct{}

// With returns a context for replicated.Start.
func With(ctx context.Context, l *Link) context.Context { return context.WithValue(ctx, linkKey{}, l) }

// LinkOf returns what [With] has set, or nil.
func LinkOf(ctx context.Context) *Link {
	l, _ := ctx.Value(linkKey{}).(*Link)
	return l
}
