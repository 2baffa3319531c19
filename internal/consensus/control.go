package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/network"
)

func callStatus(ctx context.Context, from *caller, addr string) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	return call(ctx, from, addr, request{Verb: verbStatus})
}

// Client calls the members of a group. The zero value has no credentials.
type Client struct{ keys *protect.Keys }

// NewClient reads the credentials that p names.
func NewClient(p network.Protection) (*Client, error) {
	keys, err := protect.Load(p, nil)
	if err != nil {
		return nil, err
	}
	return &Client{keys}, nil
}

// StatusOf asks a running member for its status, and waits two seconds at most. With credentials it also takes the answer of an
// unprotected member, and marks it [ProtectionOff].
func (c *Client) StatusOf(ctx context.Context, addr string) (Status, error) {
	resp, err := callStatus(ctx, &caller{keys: c.keys, lenient: ctx}, addr)
	return resp.Status, err
}

// Add admits an address to a group. A member that starts there, before or afterwards, copies the log and then votes.
// Like the other changes, Add finds the leader through any member in via, and waits for one until ctx ends. With credentials, it
// fails if the leader has none.
func (c *Client) Add(ctx context.Context, via []string, addr string) error {
	return c.callLeader(ctx, via, request{Verb: verbAdd, Addr: addr})
}

// Remove takes a member out of a working group, while [Recover] is for a group that has lost its majority. It refuses if the group
// would lose its majority.
func (c *Client) Remove(ctx context.Context, via []string, addr string) error {
	return c.callLeader(ctx, via, request{Verb: verbRemove, Addr: addr})
}

// Transfer makes the member at addr the leader. With an empty addr, the leader picks its successor.
func (c *Client) Transfer(ctx context.Context, via []string, addr string) error {
	req := request{Verb: verbTransfer, Addr: addr}
	if err := c.callLeader(ctx, via, req); err != nil {
		return err
	}
	if addr == "" {
		req.Verb = verbVerify
	}
	err := c.callLeader(ctx, via, req)  // waits for the new leader, which has nothing to do
	if errors.Is(err, ErrCredentials) { // the group is switching, and only one of the two leaders has credentials
		return new(Client).callLeader(ctx, via, request{Verb: verbVerify})
	}
	return err
}

// call sends a request to the leader. It tells a leader without credentials from one that has just stopped.
func (c *Client) call(ctx context.Context, leader string, req request) (response, error) {
	resp, err := call(ctx, &caller{keys: c.keys}, leader, req)
	if errors.Is(err, protect.ErrNoHandshake) {
		if s, err := c.StatusOf(ctx, leader); err == nil && s.Protection == ProtectionOff {
			return response{Final: true}, fmt.Errorf("%w: the leader %s has none; restart it with them, or call it without", ErrCredentials, leader)
		}
	}
	return resp, err
}

const retryLeader = 100 * time.Millisecond

func (c *Client) callLeader(ctx context.Context, via []string, req request) error {
	if len(via) == 0 {
		return errors.New("no member to ask: give the address of at least one")
	}
	last := errors.New("no answer")
	answers := slices.Repeat([]error{last}, len(via))
	for i := 0; ; i++ {
		resp, err := callStatus(ctx, &caller{keys: c.keys, lenient: ctx}, via[i%len(via)])
		answers[i%len(via)] = err
		refused := refusalsOf(answers)
		switch {
		case i >= len(via)-1 && 2*len(refused) > len(via):
			return refused[0]
		case errors.Is(err, ErrCredentials): // one member with wrong credentials must not prevent its own removal
			resp.Final = false
		case err == nil && resp.Status.Leader == "":
			err = fmt.Errorf("member %s knows no leader; a majority must be running", resp.Status.Addr)
		case err == nil:
			resp, err = c.call(ctx, resp.Status.Leader, req)
		}
		if err == nil || resp.Final {
			return err
		}
		if len(refused) > 0 {
			last = refused[0]
		} else if ctx.Err() == nil {
			last = err
		}
		if !wait.For(ctx, retryLeader) {
			return fmt.Errorf("%w: %w", ctx.Err(), last)
		}
	}
}

// refusalsOf returns the answers that refuse the caller's credentials, unless a member has accepted them.
func refusalsOf(answers []error) []error {
	if slices.Contains(answers, nil) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(answers), func(err error) bool { return !errors.Is(err, ErrCredentials) })
}
