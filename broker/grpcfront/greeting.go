package grpcfront

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/rocketstore/rocketstore/broker/internal/plug"
)

// A client's greeting is HTTP/2's preface and one frame of settings.
const (
	preface     = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeader = 9 // bytes; the first three are the length of the rest, and the fourth is the type
	settings    = 4 // that type
	maxGreeting = 512
)

var (
	errEncrypted = errors.New("the client wants TLS, but tls.server.mode is disabled")
	errPlain     = errors.New("the client does not encrypt, but tls.server.mode is enforcing")
	errNotGRPC   = errors.New("want gRPC over HTTP/2: this port takes no remoting client, no HTTP/1 and no PROXY header")
)

// greet does the TLS handshake, if any, and waits for the client's greeting. The gRPC server could do both, but it cannot
// stop while it waits for one of them.
func greet(ctx context.Context, c net.Conn, encrypted bool, o *plug.PortOptions) (net.Conn, error) {
	switch {
	case encrypted && o.TLS == nil:
		return nil, errEncrypted
	case encrypted:
		config, err := o.TLS()
		if err != nil {
			return nil, err
		}
		secured := tls.Server(c, forHTTP2(config))
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, fmt.Errorf("TLS handshake: %w", err)
		}
		c = secured
	case o.OnlyTLS:
		return nil, errPlain
	}
	r := bufio.NewReaderSize(c, maxGreeting)
	return &bufferedConn{c, r}, peekGreeting(r)
}

// forHTTP2 returns a copy that offers HTTP/2, without which gRPC clients hang up.
func forHTTP2(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	c := config.Clone()
	c.NextProtos = []string{"h2"}
	if choose := c.GetConfigForClient; choose != nil {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := choose(hello)
			return forHTTP2(chosen), err
		}
	}
	return c
}

// peekGreeting waits until r holds a whole greeting. It fails at the first wrong byte.
func peekGreeting(r *bufio.Reader) error {
	for i := range len(preface) {
		if b, err := r.Peek(i + 1); err != nil {
			return err
		} else if b[i] != preface[i] {
			return errNotGRPC
		}
	}
	b, err := r.Peek(len(preface) + frameHeader)
	if err != nil {
		return err
	}
	header := b[len(preface):]
	size := len(b) + int(header[0])<<16 + int(header[1])<<8 + int(header[2])
	if header[3] != settings || size > maxGreeting {
		return errNotGRPC
	}
	_, err = r.Peek(size)
	return err
}

// bufferedConn reads through the buffer that holds the greeting. Large reads bypass it.
type bufferedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *bufferedConn) Read(b []byte) (int, error) { return c.r.Read(b) }
