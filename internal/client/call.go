package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

// Call sends a request and returns the response, whatever its code. Errors come from package remoting or match
// [ErrClosed]. It sends nothing if ctx has ended.
func (c *Client) Call(ctx context.Context, addr string, req *remoting.Command) (*remoting.Command, error) {
	if err := ctx.Err(); err != nil {
		return nil, c.Closed(remoting.GivenUp(req.Code, addr, err))
	}
	resp, err := c.rpc.Call(ctx, addr, req)
	if err != nil {
		return nil, c.trackError(addr, err)
	}
	c.TrackRole(addr, resp)
	return resp, nil
}

// Recycle lets a later response use the memory of one that the caller no longer needs.
func (c *Client) Recycle(resp *remoting.Command) { c.rpc.Recycle(resp) }

// Do is like Call, but returns a [*network.BrokerError] beside any response other than SUCCESS.
func (c *Client) Do(ctx context.Context, addr string, req *remoting.Command) (*remoting.Command, error) {
	resp, err := c.Call(ctx, addr, req)
	if err != nil {
		return nil, err
	}
	if resp.Code != remoting.Success {
		err = &network.BrokerError{Code: resp.Code, Remark: resp.Remark, Addr: addr, Request: req.Code}
	}
	return resp, err
}

// DoWithin is like Do, but waits at most for the given time.
func (c *Client) DoWithin(ctx context.Context, limit time.Duration, addr string, req *remoting.Command) (*remoting.Command, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return c.Do(ctx, addr, req)
}

// Begin wraps [remoting.Client.Begin]. The waiter receives unwrapped errors; see [Client.Closed].
func (c *Client) Begin(ctx context.Context, addr string, req *remoting.Command, p *remoting.Pending, w remoting.Waiter) error {
	return c.trackError(addr, c.rpc.Begin(ctx, addr, req, p, w))
}

// Async is like Begin, but limits the requests in flight; see [remoting.Client.Async].
func (c *Client) Async(ctx context.Context, addr string, req *remoting.Command, p *remoting.Pending, w remoting.Waiter) error {
	return c.trackError(addr, c.rpc.Async(ctx, addr, req, p, w))
}

// Abort cancels all pending requests of an owner; see [remoting.Client.Abort].
func (c *Client) Abort(owner any, cause error) { c.rpc.Abort(owner, cause) }

// Oneway sends a request that has no response. A follower would drop it unnoticed, and so counts as unreachable.
func (c *Client) Oneway(ctx context.Context, addr string, req *remoting.Command) error {
	if c.isFollower(addr) {
		return c.trackError(addr, fmt.Errorf("%w: %s does not lead its group", remoting.ErrConnect, addr))
	}
	return c.trackError(addr, c.rpc.Oneway(ctx, addr, req))
}

// trackError returns Closed(err). After a failed connect it also schedules a route refresh, because the broker may have
// moved. The caller may ask for a [Client.RetryPause] before connectionLost has run, so a lost master is suspected here too.
func (c *Client) trackError(addr string, err error) error {
	if errors.Is(err, remoting.ErrConnect) || errors.Is(err, remoting.ErrNotSent) || errors.Is(err, remoting.ErrClosed) {
		c.Suspect(addr)
	}
	if errors.Is(err, remoting.ErrConnect) && slices.Contains(c.routes.addrs(), addr) {
		c.refreshSoon()
	}
	return c.Closed(err)
}

// Connected reports whether a connection to addr is open.
func (c *Client) Connected(addr string) bool { return c.rpc.Connected(addr) }

// Connects returns the total number of connection attempts.
func (c *Client) Connects() int64 { return c.rpc.Connects() }

// Closed adds [ErrClosed] to a non-nil err if the client is closed.
func (c *Client) Closed(err error) error {
	if err != nil && c.ctx.Err() != nil {
		return errors.Join(ErrClosed, err)
	}
	return err
}
