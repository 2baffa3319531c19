package grpcfront_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/broker/grpcfront"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/network"
)

func encrypted(own ...tls.Certificate) grpc.DialOption {
	return grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true, Certificates: own}))
}

func connect(t *testing.T, addr, text string) net.Conn {
	c, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	_, _ = io.WriteString(c, text) // the server may have hung up
	return c
}

func requireHangUp(t *testing.T, c net.Conn) {
	require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
	answer, err := io.ReadAll(c)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	require.Empty(t, answer)
}

func TestOnePortFollowsTheTLSMode(t *testing.T) {
	longtest.Only(t)
	for _, mode := range []string{"", "disabled", "enforcing"} {
		addr := start(t, broker.Options{TLS: network.TLS{Mode: mode}}).GRPCAddr()
		require.Equal(t, mode != "enforcing", dial(t, addr).ping() == nil, mode)
		require.Equal(t, mode != "disabled", dial(t, addr, encrypted()).ping() == nil, mode)
	}
}

func TestClientCertificatesAreRequiredIfConfigured(t *testing.T) {
	public, key, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, key)
	require.NoError(t, err)
	cert := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	config := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}, nil
	}}
	addr := start(t, broker.Options{TLS: network.TLS{Mode: "enforcing", Config: config}}).GRPCAddr()
	require.Error(t, dial(t, addr, encrypted()).ping())
	require.NoError(t, dial(t, addr, encrypted(cert)).ping())

	config = &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}
	addr = start(t, broker.Options{TLS: network.TLS{Config: config}}).GRPCAddr()
	require.Error(t, dial(t, addr).ping(), "without a mode, plain clients are refused too")
	require.NoError(t, dial(t, addr, encrypted(cert)).ping())
}

func TestThePortDoesNotListenBeyondLoopbackUnasked(t *testing.T) {
	_, err := broker.Start(t.Context(), &broker.Options{Dir: t.TempDir(), Port: -1, GRPC: grpcfront.New(), GRPCPort: -1, GRPCBindAddress: "0.0.0.0"})
	require.ErrorContains(t, err, "aclEnable=false")
}

func TestOtherProtocolsAndProxyHeadersAreRefused(t *testing.T) {
	addr := start(t, broker.Options{}).GRPCAddr()
	for _, text := range []string{"PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\nPRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "\r\n\r\n\x00\r\nQUIT\n", "GET /", "\x00"} {
		requireHangUp(t, connect(t, addr, text))
	}
}

func TestSilentConnectionsYieldToClientsUpToTheLimit(t *testing.T) {
	addr := start(t, broker.Options{MaxConns: 2}).GRPCAddr()
	silent := []net.Conn{connect(t, addr, ""), connect(t, addr, "\x16"), connect(t, addr, "PRI")}
	first := dial(t, addr)
	require.NoError(t, first.ping())
	require.NoError(t, dial(t, addr).ping())
	require.Error(t, dial(t, addr).ping())
	require.NoError(t, first.ping())
	for _, c := range longtest.Size(silent[:2], silent) { // the newest stays until the time for its greeting ends
		requireHangUp(t, c)
	}
}

func TestShutdownEndsOpenStreams(t *testing.T) {
	mq := start(t, broker.Options{}, "T")
	c, silent := dial(t, mq.GRPCAddr()), connect(t, mq.GRPCAddr(), "PRI")
	telemetry, err := c.Telemetry(c.ctx())
	require.NoError(t, err)
	poll, err := c.ReceiveMessage(c.ctx(), &pb.ReceiveMessageRequest{
		Group: &pb.Resource{Name: "G"}, MessageQueue: c.query("T").MessageQueues[0], BatchSize: 1, InvisibleDuration: durationpb.New(time.Minute),
	})
	require.NoError(t, err)
	require.NoError(t, c.ping())
	require.NoError(t, mq.Close(t.Context()))
	_, err = poll.Recv()
	require.NoError(t, err, "the poll is answered, not cut off")
	_, err = telemetry.Recv()
	require.Error(t, err)
	requireHangUp(t, silent)
}

func TestServeOpensThePortToo(t *testing.T) {
	o := &broker.Options{Name: "b", Port: -1, GRPC: grpcfront.New(), GRPCPort: -1, Store: smallStore()}
	o.Store.FS = memfs.New()
	b, err := broker.New(t.Context(), o)
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- b.Serve(t.Context(), l) }()
	require.Eventually(t, func() bool { return b.GRPCAddr() != "" }, time.Minute, time.Millisecond)
	require.NoError(t, dial(t, b.GRPCAddr()).ping())
	require.NoError(t, b.Shutdown(t.Context()))
	require.NoError(t, <-served)
}

func TestWrongSettingsAreRefusedByName(t *testing.T) {
	for name, value := range map[string]string{"grpcServerPort": "0", "grpcEndpoint": "0.0.0.0:1", "grpcBindAddress": "localhost:1"} {
		o := &broker.Options{Dir: t.TempDir(), Port: -1}
		_, err := o.SetProperties(name + "=" + value)
		require.NoError(t, err)
		_, err = broker.Start(t.Context(), o)
		require.ErrorIs(t, err, broker.ErrOptions)
		require.ErrorContains(t, err, name)
	}
}

func TestConnectionsWithoutAnAccountYieldToClients(t *testing.T) {
	addr := start(t, broker.Options{MaxConns: 2, ACL: true, ACLFile: rules(t, "")}).GRPCAddr()
	silent := connect(t, addr, "")
	for _, key := range []string{"nobody", "nobody", "the-sender", "the-reader"} {
		require.NoError(t, dial(t, addr).as(key).ping())
	}
	requireHangUp(t, silent)
}

func TestAnAccountThatFillsThePortLeavesOthersTheirReserve(t *testing.T) {
	addr := start(t, broker.Options{MaxConns: 2, ACL: true, ACLFile: rules(t, "")}).GRPCAddr()
	for _, key := range []string{"the-sender", "the-reader"} {
		require.NoError(t, dial(t, addr).as(key).ping())
		require.NoError(t, dial(t, addr).as(key).ping())
		extra := dial(t, addr).as(key)
		answer, err := extra.QueryRoute(extra.ctx(), &pb.QueryRouteRequest{})
		if err == nil { // the refusal has overtaken the end of the connection
			require.Contains(t, answer.Status.Message, "the broker closes this connection")
		}
	}
}
