package messaging

import (
	"context"
	"net/netip"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// maxArriving limits the requests of one connection and method that are read at once.
const maxArriving = 8

// intake makes the requests of one method take turns at being read. Clients interleave the bytes of their calls, so a burst of
// large sends would otherwise be in memory all at once. A request that waits holds only its stream's window.
type intake struct {
	mu    sync.Mutex
	gates map[netip.AddrPort]*gate
	spare *gate // saves two allocations for most calls
}

// gate is the turns of one connection.
type gate struct {
	turns chan struct{}
	users int // guarded by the intake's lock
}

// inTurns returns a handler that waits for its turn before it reads the request.
func inTurns(next grpc.MethodHandler) grpc.MethodHandler {
	in := &intake{gates: map[netip.AddrPort]*gate{}}
	return func(service any, ctx context.Context, read func(any) error, i grpc.UnaryServerInterceptor) (any, error) {
		return next(service, ctx, func(request any) error {
			from := originOf(ctx)
			g := in.enter(from.RemoteAddrPort())
			defer in.leave(from.RemoteAddrPort(), g)
			select {
			case g.turns <- struct{}{}:
				defer func() { <-g.turns }()
				return read(request)
			case <-ctx.Done():
				return status.FromContextError(ctx.Err()).Err()
			}
		}, i)
	}
}

func (in *intake) enter(conn netip.AddrPort) *gate {
	in.mu.Lock()
	defer in.mu.Unlock()
	g := in.gates[conn]
	if g == nil {
		if g, in.spare = in.spare, nil; g == nil {
			g = &gate{turns: make(chan struct{}, maxArriving)}
		}
		in.gates[conn] = g
	}
	g.users++
	return g
}

func (in *intake) leave(conn netip.AddrPort, g *gate) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if g.users--; g.users == 0 {
		delete(in.gates, conn)
		in.spare = g
	}
}
