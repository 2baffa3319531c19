package grpcfront

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/rocketstore/rocketstore/broker/internal/messaging"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
)

// stopTime limits how long a client that has stopped reading or writing delays a shutdown.
const stopTime = 3 * time.Second

// server serves the calls for one broker. A member has one for each term.
type server struct {
	service *messaging.Service
	grpc    *grpc.Server
	conns   *handOver
	serving sync.WaitGroup
}

func startServer(ctx context.Context, b *plug.Broker, addr net.Addr, log *slog.Logger) *server {
	s := &server{
		service: messaging.New(ctx, b, log),
		grpc:    grpc.NewServer(messaging.ServerOptions()...),
		conns:   &handOver{addr: addr, next: make(chan net.Conn), closed: make(chan struct{})},
	}
	s.service.Register(s.grpc)
	s.serving.Go(func() { _ = s.grpc.Serve(s.conns) }) // fails only after a stop
	return s
}

// stop returns when no call runs any more.
func (s *server) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopTime)
	defer cancel()
	defer context.AfterFunc(ctx, s.grpc.Stop)()
	s.serving.Go(s.grpc.GracefulStop)
	s.service.Drain()
	s.serving.Wait()
}

// handOver is a listener whose connections come from the port.
type handOver struct {
	addr    net.Addr
	next    chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func (h *handOver) put(c net.Conn) error {
	select {
	case h.next <- c:
		return nil
	case <-h.closed:
		return net.ErrClosed
	}
}

func (h *handOver) Accept() (net.Conn, error) {
	select {
	case c := <-h.next:
		return c, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

func (h *handOver) Close() error {
	h.closing.Do(func() { close(h.closed) })
	return nil
}

func (h *handOver) Addr() net.Addr { return h.addr }
