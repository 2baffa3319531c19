package remote

import (
	"cmp"
	"errors"
	"runtime/debug"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// responseCodes gives the response code for each kind of refusal.
var responseCodes = [refusal.Kinds]int32{
	refusal.None:              remoting.SystemError,
	refusal.Invalid:           remoting.SystemError,
	refusal.BadName:           remoting.InvalidParameter, // SystemError in the dialects without that code
	refusal.BadFilter:         remoting.SubscriptionParseFailed,
	refusal.IllegalMessage:    remoting.MessageIllegal,
	refusal.WrongType:         remoting.MessageIllegal,
	refusal.NoTransaction:     remoting.SystemError,
	refusal.IllegalOperation:  remoting.IllegalOperation,
	refusal.Unidentified:      remoting.SystemError,
	refusal.NoTopic:           remoting.TopicNotExist,
	refusal.NoMessage:         remoting.NoMessage,
	refusal.Expired:           remoting.NoMessage,
	refusal.NoGroup:           remoting.SubscriptionGroupNotExist,
	refusal.NoSubscription:    remoting.SubscriptionNotExist,
	refusal.StaleSubscription: remoting.SubscriptionNotLatest,
	refusal.Offline:           remoting.ConsumerNotOnline,
	refusal.Denied:            remoting.SystemError,
	refusal.Vetoed:            remoting.NoPermission,
	refusal.Forbidden:         remoting.NoPermission,
	refusal.Busy:              remoting.SystemBusy,
	refusal.Unavailable:       remoting.ServiceNotAvailable,
	refusal.Follower:          remoting.ServiceNotAvailable,
	refusal.Deposed:           remoting.ServiceNotAvailable,
}

// responseTo returns the response for an error.
func (x *call) responseTo(err error) *remoting.Command {
	if errors.Is(err, rocketstore.ErrClosed) {
		return x.req.Refuse(remoting.ServiceNotAvailable, "the broker is shutting down")
	}
	kind := refusal.KindOf(err)
	resp := x.req.Refuse(responseCodes[kind], "%v", err)
	if kind == refusal.BadName && !x.core.Dialect().HasInvalidParameter {
		resp.Code = remoting.SystemError
	}
	alikeOnLeader := kind == refusal.None || kind == refusal.Denied || kind == refusal.Vetoed
	leaderMayServe := x.core.Follows() && !alikeOnLeader
	if kind == refusal.Deposed || leaderMayServe {
		markFollower(resp)
	}
	return resp
}

// refuse ends a request that has failed. It returns the response, or nil if it has closed the connection instead.
func (x *call) refuse(r routing, err error) *remoting.Command {
	kind, resp := refusal.KindOf(err), x.responseTo(err)
	if kind == refusal.Follower {
		if r.follower == hangUp {
			x.count(resp)
			x.conn.Close()
			x.answered(nil)
			return nil
		}
		resp.Code = cmp.Or(r.follower, resp.Code)
	}
	x.answered(resp)
	switch {
	case r.silent && kind != refusal.Denied: // a denied client may not read the queue either, so it skips no message
		x.Refusals.Add(x.req.Code, true)
		x.log.Warn("request failed, closing the connection", "code", x.req.Code, "peer", x.conn.RemoteAddr(), "err", resp.Remark)
		x.conn.Close()
		return nil
	case kind == refusal.None, kind == refusal.Denied, r.refuses(resp):
		x.count(resp)
	}
	return resp
}

// closeAfterPanic keeps the network layer from responding to a panic with an error.
func (x *call) closeAfterPanic() {
	if v := recover(); v != nil {
		x.log.Error("handler panic", "code", x.req.Code, "panic", v, "stack", string(debug.Stack()))
		x.conn.Close()
	}
}

// count counts a refusal, logs the first of its kind on the connection, and returns it.
func (x *call) count(resp *remoting.Command) *remoting.Command {
	_, known := x.routes[x.req.Code]
	x.Refusals.Add(x.req.Code, known)
	x.conn.LogRefusal(x.req, resp)
	return resp
}

// refuses reports whether a response refuses its request. A lookup that finds nothing is not refused.
func (r routing) refuses(resp *remoting.Command) bool {
	if resp == nil {
		return false
	}
	switch resp.Code {
	case remoting.Success, remoting.FlushDiskTimeout, remoting.SlaveNotAvailable, remoting.FlushSlaveTimeout,
		remoting.PullNotFound, remoting.PullRetryImmediately, remoting.PullOffsetMoved, remoting.QueryNotFound, remoting.PollingTimeout:
		return false
	}
	return resp.Code != r.miss
}
