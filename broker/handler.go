package broker

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// operation handles one kind of request. An error becomes SystemError, or ServiceNotAvailable if the store is closed.
// A nil response without an error means that the response comes later or never.
type operation func(b *Broker, ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error)

// operationOf returns the handler for a request code, or nil.
func operationOf(code int32) operation {
	switch code {
	case remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatchMessage:
		return (*Broker).send
	case remoting.PullMessage, remoting.LitePullMessage:
		return (*Broker).pull
	case remoting.QueryConsumerOffset:
		return (*Broker).queryConsumerOffset
	case remoting.UpdateConsumerOffset:
		return (*Broker).updateConsumerOffset
	case remoting.SearchOffsetByTimestamp:
		return (*Broker).searchOffset
	case remoting.GetMaxOffset, remoting.GetMinOffset:
		return (*Broker).queueBound
	case remoting.GetEarliestStoreTime:
		return (*Broker).earliestStoreTime
	case remoting.Heartbeat:
		return (*Broker).heartbeat
	case remoting.UnregisterClient:
		return (*Broker).unregisterClient
	case remoting.GetConsumerListByGroup:
		return (*Broker).consumerList
	case remoting.ConsumerSendMessageBack:
		return (*Broker).sendBack
	case remoting.QueryMessage:
		return (*Broker).queryMessage
	case remoting.ViewMessageByID:
		return (*Broker).viewMessage
	case remoting.EndTransaction:
		return (*Broker).endTransaction
	case remoting.LockBatchQueues:
		return (*Broker).lockQueues
	case remoting.UnlockBatchQueues:
		return (*Broker).unlockQueues
	case remoting.CheckClientConfig:
		return (*Broker).checkClientConfig
	}
	return adminOperation(code)
}

// maxQuickSend is the largest body, in bytes, that a connection's reading goroutine stores itself.
const maxQuickSend = 32 << 10

// placeOf chooses the goroutine for a request. Offset updates run in order, because a client sends them oneway and
// may query the offset right away. A send that cannot block runs inline, which is faster than waking a goroutine.
func (b *Broker) placeOf(req *remoting.Command) remoting.Place {
	switch req.Code {
	case remoting.UpdateConsumerOffset:
		return remoting.InOrder
	case remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatchMessage:
		if b.quickSends && len(req.Body) <= maxQuickSend {
			return remoting.Quick
		}
	}
	return remoting.Apart
}

func (b *Broker) handle(ctx context.Context, c *remoting.Conn, req *remoting.Command) *remoting.Command {
	op := operationOf(req.Code)
	b.counters.count(req.Code, op != nil)
	if op == nil {
		return remoting.NotSupported(req)
	}
	if req.Code == remoting.QueryConsumerOffset {
		return b.serveOrDisconnect(ctx, c, req, op)
	}
	resp, err := b.serveAuthorized(ctx, c, req, op)
	if err != nil {
		return b.refuse(c, req, err)
	}
	if resp != nil && len(resp.Body) > largeAnswer && !req.IsOneway() {
		return b.sendLarge(ctx, c, req, resp)
	}
	return resp
}

// serveAuthorized checks the access rules, and then runs op between the hooks.
func (b *Broker) serveAuthorized(ctx context.Context, c *remoting.Conn, req *remoting.Command, op operation) (*remoting.Command, error) {
	if b.acl != nil {
		if err := b.permit(c, req); err != nil {
			b.counters.denied.Add(1)
			return nil, err
		}
	}
	if b.opts.Hooks.Before != nil || b.opts.Hooks.After != nil {
		return b.serveHooked(ctx, c, req, op)
	}
	return op(b, ctx, c, req)
}

func (b *Broker) refuse(c *remoting.Conn, req *remoting.Command, err error) *remoting.Command {
	resp := req.Refuse(remoting.SystemError, "%v", err)
	b.opts.Logger.Warn("request refused", "code", req.Code, "peer", c.RemoteAddr(), "err", resp.Remark) // the remark is truncated, unlike err
	if errors.Is(err, rocketstore.ErrClosed) {
		return req.Refuse(remoting.ServiceNotAvailable, "the broker is shutting down")
	}
	return resp
}

// serveOrDisconnect returns op's response. If op fails, it closes the connection instead of sending an error.
func (b *Broker) serveOrDisconnect(ctx context.Context, c *remoting.Conn, req *remoting.Command, op operation) (resp *remoting.Command) {
	defer func() {
		if v := recover(); v != nil {
			b.opts.Logger.Error("handler panic", "code", req.Code, "panic", v, "stack", string(debug.Stack()))
			c.Close()
			resp = nil
		}
	}()
	resp, err := b.serveAuthorized(ctx, c, req, op)
	if errors.Is(err, errDenied) || errors.Is(err, remoting.ErrSignature) {
		return b.refuse(c, req, err) // the client may not read the queue either, so it skips no message
	}
	if err != nil {
		b.opts.Logger.Warn("request failed, closing the connection", "code", req.Code, "peer", c.RemoteAddr(), "err", req.Refuse(0, "%v", err).Remark)
		c.Close()
		return nil
	}
	return resp
}

// invalidParameter returns the response code for an invalid topic name or queue id.
func (b *Broker) invalidParameter() int32 {
	if b.rules.HasInvalidParameter {
		return remoting.InvalidParameter
	}
	return remoting.SystemError
}

// refusal is an error with a response code.
type refusal struct {
	code int32
	text string
}

func (r *refusal) Error() string { return r.text }

func refused(code int32, format string, args ...any) error {
	return &refusal{code, fmt.Sprintf(format, args...)}
}
