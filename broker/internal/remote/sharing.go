package remote

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Bounds of one request.
const (
	maxLockQueues = 1 << 16
	maxClientID   = 1 << 10 // bytes
)

// readLocks decodes the body of a request to lock or unlock. An error matches fastjson.ErrSyntax, or describes the limits.
func readLocks(body []byte) (core.LockRequest, error) {
	var l core.LockRequest
	r := fastjson.NewReader(string(body))
	r.Into(fastjson.Members{
		"consumerGroup": &l.Group,
		"clientId":      &l.Client,
		"mqSet":         func() { r.Array(func() { l.Queues = append(l.Queues, route.ReadQueue(r)) }) },
	})
	if err := r.End(); err != nil {
		return l, err
	}
	if l.Group == "" || l.Client == "" || len(l.Client) > maxClientID || len(l.Queues) > maxLockQueues {
		return l, fmt.Errorf("locks for %d queues of group %.80q, client %.80q: want both names, at most %d bytes and %d queues", len(l.Queues), l.Group, l.Client,
			maxClientID, maxLockQueues)
	}
	return l, nil
}

func lock(ctx context.Context, x *call) (*remoting.Command, error) {
	var l core.LockRequest
	l, x.invalid = readLocks(x.req.Body)
	got, err := x.core.Members.Lock(ctx, &x.who, &l)
	return x.req.ReplyWith(listIn("lockOKMQSet", got, route.AppendQueue)), err
}

func unlock(ctx context.Context, x *call) (*remoting.Command, error) {
	var l core.LockRequest
	l, x.invalid = readLocks(x.req.Body)
	return x.ok(), x.core.Members.Unlock(ctx, &x.who, &l)
}
