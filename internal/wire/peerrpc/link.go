package peerrpc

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

// WithLink returns a context for replicated.Start.
func WithLink(ctx context.Context, l *Link) context.Context {
	return context.WithValue(ctx, linkKey{}, l)
}

// LinkOf returns what [WithLink] has set, or nil.
func LinkOf(ctx context.Context) *Link {
	l, _ := ctx.Value(linkKey{}).(*Link)
	return l
}
