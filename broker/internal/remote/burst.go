package remote

import (
	"context"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// joinsBurst reports whether a request may be in a [core.Burst] with first. A follower takes requests one by one.
func (f *Front) joinsBurst(first, req *remoting.Command) bool {
	switch {
	case f.Forwarder != nil:
		return false
	case req.Code == remoting.AckMessage || first.Code == remoting.AckMessage:
		return req.Code == first.Code && ackedIn(req) == ackedIn(first)
	case req.Code == remoting.EndTransaction:
		return !f.quickSends && f.core.EndsJoinBursts() // an end may block, so it must not run where quick sends do
	case !isSend(req.Code):
		return false
	}
	var h sendHeader
	h.pick(req)
	flag, err := strconv.ParseInt(h.values[sendSysFlag], 10, 32)
	return err == nil && f.core.SendJoinsBurst(h.values[sendTopic], message.SysFlag(flag), message.Properties(h.values[sendProperties]), h.isBatch())
}

// ackedIn returns the group and the topic of an acknowledgement.
func ackedIn(req *remoting.Command) [2]string {
	x := call{req: req, header: *req.Fields.Reader()}
	group, topic, _ := readReceipt(&x)
	return [2]string{group, topic}
}

// burst is the memory for requests that have arrived together.
type burst struct {
	work  *core.Burst
	added []int // which request each result belongs to
}

// handleBurst serves the requests of one read together, and answers each.
func (f *Front) handleBurst(ctx context.Context, c *remoting.Conn, requests, answers []*remoting.Command) {
	b, x := f.bursts.Get().(*burst), f.calls.Get().(*call)
	for i, req := range requests {
		f.Requests.Add(req.Code, true)
		*x = call{Front: f, conn: c, req: req, header: *req.Fields.Reader(), burst: b.work}
		if _, err := x.serve(ctx, addToBurst); err != nil {
			answers[i] = x.refuse(f.routes[req.Code], err)
		} else if b.work.Len() > len(b.added) {
			b.added = append(b.added, i)
		}
	}
	b.work.Serve(ctx, requests[0].Ticket(), func(place int, r *core.BurstResult) {
		i := b.added[place]
		*x = call{Front: f, conn: c, req: requests[i]}
		var err error
		if answers[i], err = answerInBurst(x, r); err != nil {
			answers[i] = x.refuse(f.routes[x.req.Code], err)
		}
	})
	*x, b.added = call{}, b.added[:0]
	f.calls.Put(x)
	f.bursts.Put(b)
}

func addToBurst(ctx context.Context, x *call) (*remoting.Command, error) {
	switch x.req.Code {
	case remoting.EndTransaction:
		return nil, x.burst.AddEnd(ctx, &x.who, readEnd(x))
	case remoting.AckMessage:
		group, topic, r := readReceipt(x)
		return nil, x.burst.AddAck(ctx, &x.who, group, topic, r)
	}
	var s core.SendRequest
	s, x.invalid = readSend(x.req)
	return nil, x.burst.AddSend(ctx, &x.who, &s)
}

func answerInBurst(x *call, r *core.BurstResult) (*remoting.Command, error) {
	switch x.req.Code {
	case remoting.EndTransaction:
		return x.ok(), r.Err
	case remoting.AckMessage:
		return x.ok(), firstFailure([]error{r.Err}, nil)
	}
	return x.sent(r.Sent, r.Err)
}
