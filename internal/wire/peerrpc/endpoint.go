package peerrpc

import (
	"context"
	"errors"
)

// ErrUnknown means that the member runs, but takes no calls, as in an earlier release.
var ErrUnknown = errors.New("its release is too old")

// Endpoint connects a member and its broker.
type Endpoint struct {
	// Answer handles a call from another member. protected says whether that has shown credentials.
	Answer func(request []byte, protected bool) (answer []byte)
	// Differs returns the text for the field of that name in the member's status. It must not block.
	Differs func() string
	// Ask sends a call to the member at an address. The member sets it when it starts.
	Ask func(ctx context.Context, addr string, request []byte) (answer []byte, _ error)
}

type endpointKey struct{}

// WithEndpoint returns a context for starting a member that has an endpoint.
func WithEndpoint(ctx context.Context, e *Endpoint) context.Context {
	return context.WithValue(ctx, endpointKey{}, e)
}

// EndpointOf returns what [WithEndpoint] has set, or nil.
func EndpointOf(ctx context.Context) *Endpoint {
	e, _ := ctx.Value(endpointKey{}).(*Endpoint)
	return e
}

// RulesDiffer is in the text of [Endpoint.Differs] if an account may have other rights on another member.
const RulesDiffer = "its access rules differ"
