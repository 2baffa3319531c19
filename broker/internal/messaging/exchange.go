package messaging

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/rocketstore/rocketstore/internal/text/words"
)

// exchange is one gRPC call, from its first frame until its last is written. It is also the call's context.
type exchange struct {
	context.Context
	link   *link
	number int64 // orders the calls of a server by their arrival
	// proof is used by the handler's goroutine.
	proof proof

	// Guarded by the link's lock. Arrived and unwritten are parts of held, all in bytes.
	held, arrived, unwritten int
	ended                    bool
	onEnd                    func()
}

type exchangeKey struct{}

func (e *exchange) Value(key any) any {
	if key == (exchangeKey{}) {
		return e
	}
	return e.Context.Value(key)
}

func exchangeOf(ctx context.Context) *exchange { return ctx.Value(exchangeKey{}).(*exchange) }

// beginExchange runs on a connection's reading goroutine, right after the headers of a call.
func beginExchange(ctx context.Context, info *tap.Info) (context.Context, error) {
	if name := words.ShortValue(info.FullMethodName); name != info.FullMethodName { // gRPC would repeat all of it
		return ctx, status.Errorf(codes.Unimplemented, "unknown method %s", name)
	}
	const eachHeader = 64
	size := 0
	for name, values := range info.Header {
		for _, v := range values {
			size += eachHeader + len(name) + len(v)
		}
	}
	p, _ := peer.FromContext(ctx)
	l := p.AuthInfo.(*link)
	e := l.newest
	l.newest, e.Context, e.proof = nil, ctx, readProof(info.Header)
	e.number = l.arrivals.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	e.add(callSize + max(size-usualHeaders, 0) - rawHeaders)
	return e, nil
}

// add changes what the call holds. The caller holds the link's lock.
func (e *exchange) add(bytes int) {
	if bytes != 0 && !e.ended {
		e.held += bytes
		e.link.share.Add(int64(bytes))
	}
}

// handOver stops counting up to so many bytes of requests, and a part of callSize. The core's limits apply to them now.
func (e *exchange) handOver(request, call int) {
	e.link.mu.Lock()
	defer e.link.mu.Unlock()
	request = min(request, e.arrived)
	e.arrived -= request
	e.add(-request - call)
}

// queue counts bytes until as many are written, or the call ends.
func (e *exchange) queue(bytes int) {
	e.link.mu.Lock()
	defer e.link.mu.Unlock()
	e.unwritten += bytes
	e.add(bytes)
}

// atEnd calls f once the whole answer is written or dropped.
func (e *exchange) atEnd(f func()) {
	e.link.mu.Lock()
	defer e.link.mu.Unlock()
	e.onEnd = f
	if e.ended {
		f()
	}
}
