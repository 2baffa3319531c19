package broker

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
)

// Hooks let an embedding program observe and refuse requests. Each hook may be nil. Hooks are called from many
// goroutines, and the client waits for them.
type Hooks struct {
	// Before is called for each request that passed the access rules. An error is sent to the client as "no permission".
	// For an offset query, an error closes the connection instead. The hooks of an offset update delay later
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

	field func(name string) string
}

// Field returns a header field, or "" if it is missing.
func (r *Request) Field(name string) string {
	if r.field == nil {
		return ""
	}
	return r.field(name)
}

// forCore joins Before and After. It returns nil if neither is set.
func (h Hooks) forCore() core.Hook {
	if h.Before == nil && h.After == nil {
		return nil
	}
	return func(ctx context.Context, peer string, d core.Description) (after func(code int32), err error) {
		r := &Request{Code: d.Code, Peer: peer, Topic: d.Topic, Group: d.Group, Body: d.Body, field: d.Field}
		if h.Before != nil {
			err = h.Before(ctx, r)
		}
		if err != nil || h.After == nil {
			return nil, err
		}
		began := time.Now()
		return func(code int32) { h.After(ctx, r, code, time.Since(began)) }, nil
	}
}
