package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Hooks let an embedding program observe and refuse requests. Each hook may be nil. Hooks are called from many
// goroutines, and the client waits for them.
type Hooks struct {
	// Before is called for each request that passed the access rules. An error is sent to the client as "no permission".
	// For an offset query (14), an error closes the connection instead. The hooks of an offset update (15) delay later
	// requests on the same connection.
	Before func(ctx context.Context, r *Request) error
	// After is called with the response code of each handled request. The code is -1 if the response comes later or
	// never, as for a held pull.
	After func(ctx context.Context, r *Request, code int32, took time.Duration)
	// Pulled is called for messages that are handed to a consumer.
	Pulled func(group, topic string, queueID int32, messages int)
	// Queued is called for each message added to a queue. It must not block, because the dispatcher waits for it.
	Queued func(u rocketstore.QueuedUnit)
}

// Request describes a request to a hook.
type Request struct {
	// Code is RocketMQ's request code: 10, 310 and 320 send, 11 pulls, 37 ends a transaction.
	Code int32
	// Peer is the client's host:port.
	Peer string
	// Topic and Group come from the header, and may be empty.
	Topic, Group string
	// Body must not be modified or retained.
	Body []byte

	fields remoting.Fields
}

// Field returns a header field, or "" if it is missing.
func (r *Request) Field(name string) string { return r.fields.Get(name) }

func newHookRequest(c *remoting.Conn, req *remoting.Command) *Request {
	r := &Request{Code: req.Code, Peer: c.RemoteAddr(), Body: req.Body, fields: slices.Clone(req.Fields)} // a hook may keep it
	r.Topic, r.Group = req.Fields.Get("topic"), req.Fields.Get("consumerGroup")
	switch req.Code {
	case remoting.SendMessage, remoting.SendReplyMessage, remoting.SendMessageV2, remoting.SendBatchMessage, remoting.SendReplyMessageV2:
		r.Topic, r.Group = req.Fields.Get(sendTopic.nameIn(req.Code)), req.Fields.Get(sendGroup.nameIn(req.Code))
	case remoting.EndTransaction, remoting.RecallMessage:
		r.Group = req.Fields.Get("producerGroup")
	case remoting.ConsumerSendMessageBack, remoting.InvokeResetOffset, remoting.InvokeConsumerStatus:
		r.Group = req.Fields.Get("group")
	}
	return r
}

// serveHooked runs op between the hooks.
func (b *Broker) serveHooked(ctx context.Context, c *remoting.Conn, req *remoting.Command, op operation) (*remoting.Command, error) {
	r := newHookRequest(c, req)
	if before := b.opts.Hooks.Before; before != nil {
		if err := before(ctx, r); err != nil {
			if req.Code == remoting.QueryConsumerOffset {
				return nil, err
			}
			return req.Refuse(remoting.NoPermission, "%v", err), nil
		}
	}
	began := time.Now()
	resp, err := op(b, ctx, c, req)
	if after := b.opts.Hooks.After; after != nil {
		code := int32(-1)
		switch {
		case errors.Is(err, rocketstore.ErrClosed):
			code = remoting.ServiceNotAvailable
		case err != nil:
			code = remoting.SystemError
		case resp != nil:
			code = resp.Code
		}
		after(ctx, r, code, time.Since(began))
	}
	return resp, err
}
