package remote

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// largeAnswer is the body size, in bytes, above which a response counts toward Options.MaxUnread.
const largeAnswer = 1 << 10

// reserve reserves bytes for a response, in addition to those that it already has.
func (x *call) reserve(bytes, already int64) error {
	if x.Responses.Reserve(x.owner, x.conn, bytes, already) {
		return nil
	}
	x.core.Traffic().Busy.Add(1)
	return refusal.Busy.Errorf("[OVERLOAD]too many unread responses")
}

// respond queues a response and releases its reserved bytes. It is no error if the connection has closed.
func (x *call) respond(ctx context.Context, resp *remoting.Command, reserved int64) error {
	err := x.Responses.Send(x.owner, x.conn, reserved, func() error { return x.conn.Respond(ctx, x.req, resp) })
	if ctx.Err() != nil || errors.Is(err, remoting.ErrClosed) {
		return nil
	}
	return err
}

// sendLarge queues a large response on the connection and returns nil, or returns a refusal to send instead.
func (x *call) sendLarge(ctx context.Context, resp *remoting.Command) *remoting.Command {
	size := int64(len(resp.Body))
	if err := x.reserve(size, 0); err != nil {
		return x.count(x.responseTo(err))
	}
	switch err := x.respond(ctx, resp, size); {
	case errors.Is(err, remoting.ErrFrame):
		return x.count(x.responseTo(err))
	case err != nil:
		x.log.Warn("response dropped", "code", x.req.Code, "peer", x.conn.RemoteAddr(), "err", err)
	}
	return nil
}
