// Package grpcfront lets a broker serve the gRPC clients of RocketMQ 5, without a proxy.
//
//	b, err := broker.Start(ctx, &broker.Options{Dir: dir, GRPC: grpcfront.New()})
//
// The broker then also listens on 127.0.0.1:8081, for TLS and plain connections. Its access rules and TLS settings apply.
// The fields of [broker.Options] that begin with GRPC configure the port. A program that does not import this package
// contains no gRPC.
package grpcfront

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
)

// New returns a value for [broker.Options].GRPC. If it has taken a free port, a broker that starts with it again gets the
// same port, unless that is taken by then. So clients go on across a restart.
func New() broker.GRPCFront { return &front{} }

type front struct{ lastFree atomic.Int64 }

func (f *front) Listen(ctx context.Context, o *plug.PortOptions) (plug.Port, error) {
	l, err := f.listen(ctx, o.Host, o.Port)
	if err != nil {
		return nil, err
	}
	return newPort(l, o), nil
}

func (f *front) listen(ctx context.Context, host string, port int) (net.Listener, error) {
	on := func(port int) (net.Listener, error) {
		return new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	}
	if port != 0 {
		return on(port)
	}
	l, err := on(int(f.lastFree.Load()))
	if err != nil {
		l, err = on(0)
	}
	if err == nil {
		f.lastFree.Store(int64(l.Addr().(*net.TCPAddr).Port))
	}
	return l, err
}
