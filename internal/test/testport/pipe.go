package testport

import (
	"context"
	"fmt"
	"net"
	"sync"
)

// Pipe is a listener in memory: it accepts the connections that [Pipe.Dial] opens. With it, tests run whole servers and
// clients inside a synctest bubble, where sockets do not work.
type Pipe struct {
	OnAddr func() // if set, Addr calls it

	queue  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// NewPipe returns a listening pipe.
func NewPipe() *Pipe { return &Pipe{queue: make(chan net.Conn), closed: make(chan struct{})} }

// Dial connects and waits until the connection is accepted. It ignores the address.
func (p *Pipe) Dial(ctx context.Context, addr string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.queue <- far:
		return near, nil
	case <-p.closed:
		return nil, fmt.Errorf("dial %s: %w", addr, net.ErrClosed)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (p *Pipe) Accept() (net.Conn, error) {
	select {
	case nc := <-p.queue:
		return nc, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Open connections stay open.
func (p *Pipe) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// Addr implements net.Listener.
func (p *Pipe) Addr() net.Addr {
	if p.OnAddr != nil {
		p.OnAddr()
	}
	return pipeAddr{}
}

type pipeAddr struct{}

func (pipeAddr) Network() string { return "pipe" }
func (pipeAddr) String() string  { return "pipe" }
