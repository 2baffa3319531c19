package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// call is one request while it is served. It implements [core.Request]. It is reused once its handler has returned.
type call struct {
	*Front
	conn     *remoting.Conn
	req      *remoting.Command
	who      core.Caller
	owner    share.Owner          // of who; a detached call keeps it
	header   remoting.FieldReader // keeps the first error
	burst    *core.Burst          // set while the request joins one
	invalid  error                // any other error in decoding
	forwards bool                 // a follower passes the request to its leader, if it may be oneway

	editsRules bool // as in its routing
}

// Err returns why the request could not be decoded. Operations ask for it, so handlers need not.
func (x *call) Err() error { return cmp.Or(x.invalid, x.header.Err()) }

// Describe returns the request as hooks see it.
func (x *call) Describe() core.Description {
	code, topic, group := x.req.Code, "topic", "consumerGroup"
	switch code {
	case remoting.SendMessage, remoting.SendReplyMessage, remoting.SendMessageV2, remoting.SendBatchMessage, remoting.SendReplyMessageV2:
		topic, group = sendTopic.nameIn(code), sendGroup.nameIn(code)
	case remoting.EndTransaction, remoting.RecallMessage:
		group = "producerGroup"
	case remoting.ConsumerSendMessageBack, remoting.InvokeResetOffset, remoting.InvokeConsumerStatus:
		group = "group"
	}
	return core.Description{Code: code, Topic: x.field(topic), Group: x.field(group), Body: x.req.Body, Field: slices.Clone(x.req.Fields).Get}
}

// screen signs a connection in with its first request that has a valid signature, or needs none.
func (f *Front) screen(c *remoting.Conn, req *remoting.Command) {
	x := call{req: req}
	if owner, ok := f.core.Recognizes(session{c}, x.field(remoting.FieldAccessKey), x.verify); ok {
		c.SignIn(owner)
	}
}

func (x *call) verify(secretKey string, known bool) error {
	return remoting.Verify(x.req, func(string) (string, bool) { return secretKey, known })
}

// serve checks the signature and runs the handler.
func (x *call) serve(ctx context.Context, handle handler) (resp *remoting.Command, err error) {
	key := x.field(remoting.FieldAccessKey)
	if x.editsRules {
		x.who, err = x.core.IdentifyEditor(session{x.conn}, key, x.verify, digestOf(x.req))
	} else {
		x.who, err = x.core.Identify(session{x.conn}, key, x.verify)
	}
	if err != nil {
		return nil, err
	}
	x.who.Request, x.owner = x, x.who.Owner()
	err = x.core.Serve(ctx, &x.who, func() (err error) {
		resp, err = handle(ctx, x)
		return err
	})
	if resp != nil && x.core.Follows() {
		markFollower(resp)
	}
	return resp, err
}

// detach returns a call that can respond after the handler has returned. It lacks the header's fields, which may be large.
func (x *call) detach() *call {
	req := &remoting.Command{Code: x.req.Code, Version: x.req.Version, Opaque: x.req.Opaque, Flag: x.req.Flag, Codec: x.req.Codec}
	return &call{Front: x.Front, conn: x.conn, req: req, owner: x.owner}
}

func markFollower(resp *remoting.Command) { resp.Fields.Set(remoting.FieldFollower, "true") }

// answered tells the hook about the response, which may be nil.
func (x *call) answered(resp *remoting.Command) {
	if resp == nil {
		x.who.Answered(-1)
	} else {
		x.who.Answered(resp.Code)
	}
}

// field returns an optional field of the header.
func (x *call) field(name string) string { return x.req.Fields.Get(name) }

// queue returns the queue that the header names.
func (x *call) queue() names.Queue {
	return names.Queue{Topic: x.header.Text("topic"), ID: x.header.Int32("queueId")}
}

// wantsV5Fields reports whether a response should have the fields that 5.x added, because the store or the tool is of 5.x.
func (x *call) wantsV5Fields() bool {
	return x.core.Dialect().ReportsAsV5 || x.req.Version >= remoting.Version500
}

// ok returns a successful response. It is dropped if the handler also returns an error.
func (x *call) ok(fields ...remoting.Field) *remoting.Command {
	return x.req.Reply(remoting.Success, fields...)
}

// body returns a successful response with a body.
func (x *call) body(body []byte) (*remoting.Command, error) { return x.req.ReplyWith(body), nil }

// json returns a successful response whose body is standard JSON.
func (x *call) json(v any) (*remoting.Command, error) {
	body, err := json.Marshal(v)
	return x.req.ReplyWith(body), err
}
