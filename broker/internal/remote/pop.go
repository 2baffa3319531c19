package remote

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

const (
	popHeader = 8 << 10                // an upper bound for the header of a pop's response, in bytes
	popLead   = 50 * time.Millisecond  // an empty response leaves this long before the client's wait ends
	popGrace  = 500 * time.Millisecond // a pop may arrive this long after the end of its wait
)

// millis converts a client's time without an overflow.
func millis(n int64) time.Duration {
	const most = 1 << 42 // over 100 years
	return time.Duration(min(max(n, -most), most)) * time.Millisecond
}

// readPop decodes a pop. Late reports that its client has stopped waiting.
func readPop(x *call, now time.Time) (r core.PopRequest, late bool) {
	f := &x.header
	_, most := x.core.Settings().PullLimits(false)
	r = core.PopRequest{
		Group: f.Text("consumerGroup"), Topic: f.Text("topic"), QueueID: f.Int32("queueId"), Count: int(f.Int32("maxMsgNums")),
		MaxBytes: min(most, x.maxFrame), Invisible: millis(f.Int64("invisibleTime")), FromStart: f.Int32("initMode") == 0,
		Expression: x.field("exp"), Ordered: f.OptBool("order"), AttemptID: x.field("attemptId"),
	}
	r.SQL = r.Expression != "" && x.filtersBySQL("expType")
	if strings.HasPrefix(r.Topic, names.RetryPrefix) { // clients would build wrong handles
		x.invalid = refusal.Forbidden.Errorf("a retry topic cannot be popped: pop the normal topic, which includes its retries")
	}
	left := millis(max(f.Int64("pollTime"), 0))
	if born := f.OptInt64("bornTime", 0); born > 0 {
		left -= millis(max(now.UnixMilli()-born, 0))
	}
	r.Wait = min(max(left-popLead, 0), core.MaxWait)
	return r, left < -popGrace
}

// popCall is a pop that the core has accepted. It may outlive its handler.
type popCall struct {
	*call
	pop       *core.Pop
	group     string
	invisible int64 // ms
	ordered   bool
}

// pop hands out messages, or waits for some. A waiting pop gets no response if its connection closes or the broker stops.
func pop(ctx context.Context, x *call) (*remoting.Command, error) {
	now := time.Now()
	r, late := readPop(x, now)
	accepted, err := x.core.Pops.Pop(ctx, &x.who, &r)
	if err != nil {
		return nil, err
	}
	x.core.Poppers().Track(r.Group, r.Topic, clients.Subscription{Expression: r.Expression, SQL: r.SQL},
		clients.Member{Session: session{x.conn}, Owner: x.owner, Language: x.req.Language.String(), Version: x.req.Version, Seen: now})
	p := popCall{x, accepted, r.Group, r.Invisible.Milliseconds(), r.Ordered}
	if late || x.req.IsOneway() { // nobody would read the messages
		resp := p.empty(remoting.PollingTimeout)
		resp.Remark = "the pop has arrived after the end of its pollTime: compare the clocks of client and broker"
		return x.count(resp), nil
	}
	if found, err := p.answerNow(ctx, int64(r.MaxBytes)); found || err != nil {
		return nil, err
	}
	if r.Wait == 0 {
		return p.empty(remoting.PollingTimeout), nil
	}
	later := p
	later.call, later.group = x.detach(), strings.Clone(r.Group)
	x.tasks.Go(func() { later.answerLater(ctx) }) // ctx ends with the connection
	return nil, nil
}

// answerNow sends the messages that are ready. It takes none unless there is room for the response.
func (p *popCall) answerNow(ctx context.Context, room int64) (found bool, err error) {
	if err := p.reserve(room, 0); err != nil {
		return false, err
	}
	list, err := p.pop.Take(ctx)
	if err != nil || len(list) == 0 {
		p.Responses.Release(p.owner, p.conn, room)
		return false, err
	}
	return true, p.deliver(ctx, list, room)
}

// answerLater waits for messages, and reserves no memory meanwhile.
func (p *popCall) answerLater(ctx context.Context) {
	list, err := p.pop.Wait(ctx)
	if len(list) > 0 {
		if err = p.deliver(ctx, list, 0); err == nil {
			return
		}
	}
	var resp *remoting.Command
	switch {
	case ctx.Err() != nil:
		return
	case err == nil:
		resp = p.empty(remoting.PollingTimeout)
	case len(list) == 0 && refusal.KindOf(err) == refusal.Busy:
		resp = p.count(p.empty(remoting.PollingFull))
	default:
		resp = p.count(p.responseTo(err))
	}
	reserved := int64(popHeader)
	if !p.Responses.Reserve(p.owner, p.conn, reserved, 0) { // goroutines must not pile up behind a client that does not read
		ended, cancel := context.WithCancel(ctx)
		cancel() // a canceled context still sends if the buffer has room
		ctx, reserved = ended, 0
	}
	if err := p.respond(ctx, resp, reserved); err != nil {
		p.log.Debug("answer to a held pop dropped", "peer", p.conn.RemoteAddr(), "err", err)
	}
}

// deliver sends messages and releases the reserved bytes. Messages that it cannot send are ready again at once.
func (p *popCall) deliver(ctx context.Context, list []core.Popped, reserved int64) error {
	body := p.bodies.Get().(*[]byte)
	defer func() {
		if cap(*body) <= maxKeptBody {
			p.bodies.Put(body) // by now the connection's buffer has a copy
		}
	}()
	e := popEncoder{broker: p.core.Settings().Name, group: p.group}
	*body = e.appendRecords((*body)[:0], list, p.maxFrame-popHeader)
	if e.count < len(list) {
		p.pop.Undo(list[e.count:])
		list = list[:e.count]
	}
	if more := int64(len(*body)+popHeader) - reserved; more > 0 {
		if err := p.reserve(more, reserved); err != nil {
			p.Responses.Release(p.owner, p.conn, reserved)
			p.pop.Undo(list)
			return err
		}
		reserved += more
	}
	resp := p.ok(e.fields(list[0].Handle(), p.pop.Rest())...)
	resp.Remark, resp.Body = "FOUND", *body
	err := p.Responses.Send(p.owner, p.conn, reserved, func() error { return p.conn.Respond(ctx, p.req, resp) })
	if errors.Is(err, remoting.ErrFrame) {
		return err // the message is too large for any response, so it stays invisible and lets the others pass
	}
	if err != nil {
		p.pop.Undo(list)
	}
	return nil
}

// empty returns a response without messages. Clients require its fields all the same.
func (p *popCall) empty(code int32) *remoting.Command {
	var none popEncoder
	resp := p.req.Reply(code, none.fields(core.Receipt{Time: time.Now().UnixMilli(), Invisible: p.invisible, Ordered: p.ordered}, 0)...)
	resp.Remark = "NO_MESSAGE_IN_QUEUE"
	return resp
}
