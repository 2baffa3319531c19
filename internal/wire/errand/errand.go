// Package errand lets the brokers of a group call each other through the members' port. Unlike raft's entries, an errand is
// stored nowhere, so it may carry secrets.
package errand

import (
	"context"
	"errors"
)

// ErrUnknown means that the member runs, but takes no errands, as in an earlier release.
var ErrUnknown = errors.New("its release is too old")

// Desk connects a member and its broker.
type Desk struct {
	// Answer handles an errand from another member. protected says whether that has shown credentials.
	Answer func(request []byte, protected bool) (answer []byte)
	// Differs returns the text for the field of that name in the member's status. It must not block.
	Differs func() string
	// Ask sends an errand to the member at an address. The member sets it when it starts.
	Ask func(ctx context.Context, addr string, request []byte) (answer []byte, _ error)
}

type key struct{}

// With returns a context for starting a member that has a desk.
func With(ctx context.Context, d *Desk) context.Context { return context.WithValue(ctx, key{}, d) }

// From returns what [With] has set, or nil.
func From(ctx context.Context) *Desk {
	d, _ := ctx.Value(key{}).(*Desk)
	return d
}
