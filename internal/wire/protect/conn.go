package protect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

var (
	// ErrCredentials reports that two sides do not have matching credentials.
	ErrCredentials = errors.New("wrong or missing credentials")
	// ErrMissing reports a caller without credentials at a protected port.
	ErrMissing = fmt.Errorf("%w: the port is protected, so the caller needs --ha-secret-file or --ha-tls-dir", ErrCredentials)
	// ErrNoHandshake reports that a server hung up during the handshake, as an unprotected one does.
	ErrNoHandshake = errors.New("no answer to the TLS handshake: the other side may run without haSecretFile and haTLSDir")

	errUnexpected = fmt.Errorf("%w: the caller has credentials, but neither haSecretFile nor haTLSDir is set here", ErrCredentials)
)

const handshakeTimeout = 10 * time.Second

// Client protects a connection to addr, or closes it and returns an error. If the server refuses these keys, the first
// read fails with [ErrCredentials].
func (k *Keys) Client(ctx context.Context, raw net.Conn, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	config := k.client.Clone()
	config.ServerName, _, _ = net.SplitHostPort(addr) // without a name, a certificate fails the handshake
	c := tls.Client(raw, config)
	err := c.HandshakeContext(ctx)
	if err == nil {
		return conn{c, k}, nil
	}
	_ = raw.Close() // the cause matters more
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	hungUp := isBreak(err) && ctx.Err() == nil
	if notTLS || hungUp {
		return nil, ErrNoHandshake
	}
	return nil, k.explain(err)
}

// Accept does the handshake if the other side begins one, and reports whether it did. With nil keys, a handshake is an
// error. Accept clears the deadlines of raw, and leaves closing it to the caller.
func Accept(ctx context.Context, k *Keys, raw net.Conn) (_ net.Conn, protected bool, err error) {
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	if err := raw.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, false, err
	}
	peeked, encrypted, err := remoting.PeekTLS(raw)
	switch {
	case err != nil:
		return nil, false, err
	case !encrypted:
		return peeked, false, raw.SetDeadline(time.Time{})
	case k == nil:
		return nil, false, errUnexpected
	}
	c := tls.Server(peeked, k.server)
	if err := c.HandshakeContext(ctx); err != nil {
		// Closing with unread bytes resets the connection, and the client might miss the reason.
		_ = raw.SetDeadline(time.Now().Add(time.Second))
		_, _ = io.Copy(io.Discard, raw)
		return nil, false, k.explain(err)
	}
	return conn{c, k}, true, raw.SetDeadline(time.Time{})
}

// isAlert reports whether the other side has sent a TLS alert.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// isBreak reports whether an error comes from the network and not from TLS.
func isBreak(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	if network && !isAlert(err) {
		return true
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// explain adds advice to the error of a handshake.
func (k *Keys) explain(err error) error {
	if bad, ok := errors.AsType[x509.CertificateInvalidError](err); ok && bad.Reason == x509.Expired {
		// The original text has the current time, so a log would not recognize its repeats.
		err = fmt.Errorf("the certificate of the other side is valid only from %v to %v", bad.Cert.NotBefore, bad.Cert.NotAfter)
	}
	switch {
	case isBreak(err) || os.IsTimeout(err) || errors.Is(err, context.Canceled):
		return err
	case k.files.SecretFile != "":
		return fmt.Errorf("%w: %w; compare %s with the secret file of the other side", ErrCredentials, err, k.files.SecretFile)
	}
	return fmt.Errorf("%w: %w; compare the certificates in %s with those of the other side", ErrCredentials, err, k.files.TLSDir)
}

// conn is a protected connection.
type conn struct {
	*tls.Conn
	keys *Keys
}

func (c conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && isAlert(err) {
		err = c.keys.explain(err)
	}
	return n, err
}

// Close sends no closing alert, which could block for seconds. The protocols above state the length of each frame.
func (c conn) Close() error { return c.NetConn().Close() }

// AcceptAll passes each connection of l to serve, until l is closed. After a failure, it logs the warning and waits a second.
func AcceptAll(ctx context.Context, l net.Listener, log *slog.Logger, warning string, serve func(net.Conn)) {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			log.Warn(warning, "err", err)
			wait.For(ctx, time.Second)
		default:
			serve(conn)
		}
	}
}

// Allows returns the IP address of a TCP caller, and reports whether it is in one of the networks. An empty list allows all.
func Allows(networks []netip.Prefix, conn net.Conn) (ip netip.Addr, ok bool) {
	ip = conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap().WithZone("")
	return ip, len(networks) == 0 || slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(ip) })
}
