package remote

import (
	"context"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// joinsBurst reports whether a request is a send of one message that core.MayJoinBurst accepts. A follower takes sends one by one.
func (f *Front) joinsBurst(req *remoting.Command) bool {
	if f.Forwarder != nil || req.Code != remoting.SendMessageV2 && req.Code != remoting.SendMessage {
		return false
	}
	var h sendHeader
	h.pick(req)
	flag, err := strconv.ParseInt(h.values[sendSysFlag], 10, 32)
	return err == nil && h.values[sendBatch] != "true" &&
		core.MayJoinBurst(h.values[sendTopic], message.SysFlag(flag), message.Properties(h.values[sendProperties]))
}

// burst is the memory for sends that have arrived together.
type burst struct {
	sends *core.Burst
	added []int // which request each added send is
}

// handleBurst stores the sends of one read together, and answers each.
func (f *Front) handleBurst(ctx context.Context, c *remoting.Conn, requests, answers []*remoting.Command) {
	b, x := f.bursts.Get().(*burst), f.calls.Get().(*call)
	r := f.routes[remoting.SendMessageV2]
	for i, req := range requests {
		f.Requests.Add(req.Code, true)
		*x = call{Front: f, conn: c, req: req, burst: b.sends}
		if _, err := x.serve(ctx, addToBurst); err != nil {
			answers[i] = x.refuse(r, err)
		} else {
			b.added = append(b.added, i)
		}
	}
	b.sends.Store(requests[0].Ticket(), func(n int, sent core.Sent, err error) {
		i := b.added[n]
		*x = call{Front: f, conn: c, req: requests[i]}
		if answers[i], err = x.sent(sent, err); err != nil {
			answers[i] = x.refuse(r, err)
		}
	})
	*x, b.added = call{}, b.added[:0]
	f.calls.Put(x)
	f.bursts.Put(b)
}

func addToBurst(ctx context.Context, x *call) (*remoting.Command, error) {
	var s core.SendRequest
	s, x.invalid = readSend(x.req)
	return nil, x.burst.Add(ctx, &x.who, &s)
}
