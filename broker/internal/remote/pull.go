package remote

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// answerHeader is an upper bound for the header of a pull response, in bytes.
const answerHeader = 1 << 10

func readPull(x *call) core.PullRequest {
	f := &x.header
	p := core.PullRequest{
		Group: f.Text("consumerGroup"), Topic: f.Text("topic"), QueueID: f.Int32("queueId"), Offset: f.Int64("queueOffset"),
		Count: int(f.Int32("maxMsgNums")), MaxBytes: x.maxFrame - answerHeader, Large: x.field(remoting.FieldLargePull) == "true",
	}
	if most := int(f.OptInt32("maxMsgBytes", 0)); most > 0 {
		p.MaxBytes = min(p.MaxBytes, most)
	}
	flags, commit, wait := f.Int32("sysFlag"), f.OptInt64("commitOffset", -1), f.OptInt64("suspendTimeoutMillis", 0)
	p.Commits, p.CommitOffset, p.Version = flags&remoting.PullCommits != 0 && commit >= 0, commit, f.OptInt64("subVersion", 0)
	if flags&remoting.PullMayWait != 0 {
		p.Wait = time.Duration(min(max(wait, 0), core.MaxWait.Milliseconds())) * time.Millisecond
	}
	if flags&remoting.PullSubscribe != 0 {
		p.OwnFilter, p.SQL, p.Expression = true, x.filtersBySQL("expressionType"), x.field("subscription")
	}
	return p
}

// filtersBySQL reads the type of a filter from a field. An unknown type makes the request invalid.
func (x *call) filtersBySQL(field string) bool {
	sql, err := isSQL(x.field(field))
	if err != nil {
		x.invalid = err
	}
	return sql
}

func isSQL(expressionType string) (bool, error) {
	if expressionType != "" && expressionType != "TAG" && expressionType != "SQL92" {
		return false, refusal.Invalid.Errorf("unknown filter type %.32q, expected TAG or SQL92", expressionType)
	}
	return expressionType == "SQL92", nil
}

// pull returns messages, or waits for some. A waiting pull gets no response if its connection closes or the broker stops.
func pull(ctx context.Context, x *call) (*remoting.Command, error) {
	r := readPull(x)
	p, err := x.core.Reads.Pull(ctx, &x.who, &r)
	if err != nil {
		return nil, err
	}
	if resp, err := answerPull(ctx, x, p); !foundNothing(resp) || !p.MayWait() {
		return resp, err
	}
	if err := p.Park(); err != nil {
		return nil, err
	}
	if resp, err := answerPull(ctx, x, p); !foundNothing(resp) {
		p.Unpark()
		return resp, err
	}
	later := x.detach()
	x.tasks.Go(func() {
		if p.Wait(later.running) {
			answerParked(later.running, later, p)
		}
	})
	return nil, nil
}

func foundNothing(resp *remoting.Command) bool {
	return resp != nil && resp.Code == remoting.PullNotFound
}

func answerParked(ctx context.Context, x *call, p *core.Pull) {
	resp, err := answerPull(ctx, x, p)
	switch {
	case errors.Is(err, context.Canceled), err == nil && resp == nil:
		return
	case err != nil:
		resp = x.count(x.responseTo(err))
	}
	if err := x.conn.Respond(ctx, x.req, resp); err != nil && ctx.Err() == nil {
		x.log.Debug("answer to a held pull dropped", "peer", x.conn.RemoteAddr(), "err", err)
	}
}

// maxKeptBody is the largest response buffer that is reused, in bytes.
const maxKeptBody = 2 << 20

// usualPull is how many bytes a pull reserves before it knows the size of its response.
const usualPull = 256 << 10

// answerPull reads the queue and builds the response. It sends a response with messages itself and returns nil, so
// that the memory held for slow readers stays limited.
func answerPull(ctx context.Context, x *call, p *core.Pull) (*remoting.Command, error) {
	_, most := x.core.Settings().PullLimits(false)
	reserved := int64(min(most, usualPull))
	if err := x.reserve(reserved, 0); err != nil {
		return nil, err
	}
	body := x.bodies.Get().(*[]byte)
	defer func() {
		x.Responses.Release(x.owner, x.conn, reserved)
		if cap(*body) <= maxKeptBody {
			x.bodies.Put(body) // by now the connection's buffer has a copy
		}
	}()
	var refused error
	cover := func(size int) bool {
		if more := int64(size) - reserved; more > 0 && refused == nil {
			if refused = x.reserve(more, reserved); refused == nil {
				reserved += more
			}
		}
		return refused == nil
	}
	p.SendWith(func(pulled *core.Pulled, records [][]byte, size int) bool {
		return cover(size) && x.conn.RespondFrom(x.req, encodePulled(x.req, pulled), records)
	})
	pulled, err := p.Read(ctx, *body)
	p.SendWith(nil)
	if pulled.Sent {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	resp := encodePulled(x.req, &pulled)
	if pulled.Status != core.Found {
		return resp, nil
	}
	*body = pulled.Records
	if !cover(len(resp.Body)) {
		return nil, refused
	}
	made := reserved
	reserved = 0 // respond releases the reservation
	if err := x.respond(ctx, resp, made); err != nil {
		x.log.Warn("messages not sent", "topic", p.Queue().Topic, "queue", p.Queue().ID, "peer", x.conn.RemoteAddr(), "err", err)
	}
	return nil, nil
}

// encodePulled never suggests a slave. A Java client would keep asking it, however far it lags.
func encodePulled(req *remoting.Command, p *core.Pulled) *remoting.Command {
	codes := [...]int32{
		core.Found: remoting.Success, core.NothingNew: remoting.PullNotFound, core.Skipped: remoting.PullRetryImmediately, core.Moved: remoting.PullOffsetMoved,
	}
	resp := req.Reply(codes[p.Status],
		remoting.Int("suggestWhichBrokerId", 0), remoting.Int("nextBeginOffset", p.Next), remoting.Int("minOffset", p.Min), remoting.Int("maxOffset", p.Max))
	resp.Remark, resp.Body = p.Reason, p.Records
	return resp
}
