package broker

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// largeAnswer is the body size, in bytes, above which a response counts toward Options.MaxPullBytes.
const largeAnswer = 1 << 10

// sendLarge queues a large response on the connection and returns nil, or returns a refusal to send instead.
func (b *Broker) sendLarge(ctx context.Context, c *remoting.Conn, req, resp *remoting.Command) *remoting.Command {
	size := int64(len(resp.Body))
	if !b.reserve(c, size, 0) {
		return req.Refuse(remoting.SystemBusy, "%s", backlogRemark)
	}
	err := b.respond(ctx, c, req, resp, size)
	switch {
	case errors.Is(err, remoting.ErrFrame):
		return b.refuse(c, req, err)
	case err != nil && ctx.Err() == nil && !errors.Is(err, remoting.ErrClosed):
		b.opts.Logger.Warn("response dropped", "code", req.Code, "peer", c.RemoteAddr(), "err", err)
	}
	return nil
}

const backlogRemark = "[OVERLOAD]too many unread responses"

// reserve reserves bytes for a response, in addition to those it already has. It returns false if responses would use
// too much memory. Unread responses count only against connections with a backlog, so a slow reader cannot starve the
// others.
func (b *Broker) reserve(c *remoting.Conn, bytes, already int64) bool {
	limit := b.live().MaxPullBytes
	making, here := b.pullBytes.Add(bytes), c.Hold(bytes)
	if making <= limit {
		reads := c.Waiting() <= normalBacklog && (here == bytes+already || here <= limit/connShare)
		if reads || making+b.stuckBytes.Load()+b.net.Waiting() <= limit {
			return true
		}
	}
	b.unreserve(c, bytes)
	b.counters.busy.Add(1)
	return false
}

const (
	// A connection without a backlog may reserve 1/connShare of the limit, or one response of any size, despite slow
	// readers.
	connShare = 16
	// normalBacklog is the backlog, in bytes, that is normal for a healthy reader: data it has received but that is not yet
	// counted as written.
	normalBacklog = 256 << 10
)

func (b *Broker) unreserve(c *remoting.Conn, bytes int64) {
	b.pullBytes.Add(-bytes)
	c.Hold(-bytes)
}

// respond queues a response and releases its reserved bytes. It may wait for room in the connection's buffer.
func (b *Broker) respond(ctx context.Context, c *remoting.Conn, req, resp *remoting.Command, reserved int64) error {
	b.stuckBytes.Add(reserved)
	b.pullBytes.Add(-reserved)
	defer func() {
		b.stuckBytes.Add(-reserved)
		c.Hold(-reserved)
	}()
	return c.Respond(ctx, req, resp)
}
