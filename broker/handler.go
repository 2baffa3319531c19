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
	case remoting.RecallMessage:
		return (*Broker).recallMessage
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
	b.counters.requests.Add(req.Code, op != nil)
	if op == nil {
		return b.noteRefusal(c, req, remoting.NotSupported(req))
	}
	if b.follows() {
		op = (*Broker).serveAsStandby
	}
	if req.Code == remoting.QueryConsumerOffset {
		return b.serveOrDisconnect(ctx, c, req, op)
	}
	resp, err := b.serveAuthorized(ctx, c, req, op)
	if err != nil {
		return b.refuse(c, req, err)
	}
	if resp != nil && len(resp.Body) > largeAnswer && !req.IsOneway() {
		resp = b.sendLarge(ctx, c, req, resp)
	}
	if isRefusal(req, resp) {
		return b.noteRefusal(c, req, resp)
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

// refuse turns an operation's error into a response, which it counts and logs.
func (b *Broker) refuse(c *remoting.Conn, req *remoting.Command, err error) *remoting.Command {
	if errors.Is(err, rocketstore.ErrClosed) {
		return b.noteRefusal(c, req, req.Refuse(remoting.ServiceNotAvailable, "the broker is shutting down"))
	}
	return b.noteRefusal(c, req, req.Refuse(remoting.SystemError, "%v", err))
}

// noteRefusal counts a refusal, logs the first of its kind on the connection, and returns resp.
func (b *Broker) noteRefusal(c *remoting.Conn, req, resp *remoting.Command) *remoting.Command {
	b.counters.refusals.Add(req.Code, operationOf(req.Code) != nil)
	c.LogRefusal(req, resp)
	return resp
}

// isRefusal reports whether an operation's response refuses the request. A lookup that finds nothing is not refused.
func isRefusal(req, resp *remoting.Command) bool {
	if resp == nil {
		return false
	}
	switch resp.Code {
	case remoting.Success, remoting.FlushDiskTimeout, remoting.SlaveNotAvailable, remoting.FlushSlaveTimeout,
		remoting.PullNotFound, remoting.PullRetryImmediately, remoting.PullOffsetMoved, remoting.QueryNotFound:
		return false
	case remoting.ConsumerNotOnline:
		return req.Code != remoting.GetConsumerConnections
	case remoting.SystemError: // these lookups have no code for "not found"
		return req.Code != remoting.ViewBrokerStats && req.Code != remoting.GetProducerConnections && req.Code != remoting.GetConsumerListByGroup
	}
	return true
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
		b.counters.refusals.Add(req.Code, true)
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
