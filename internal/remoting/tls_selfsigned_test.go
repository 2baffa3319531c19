package remoting_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

func TestAModeAloneTurnsTLSOn(t *testing.T) {
	s, err := remoting.ServerTLSOf(&network.TLS{Mode: "enforcing"}, nil)
	require.NoError(t, err)
	require.Equal(t, remoting.TLSEnforcing, s.Mode)
	cert, err := s.Config.GetCertificate(nil)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(cert.Certificate[0])
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AddCert(leaf)
	client, server := net.Pipe()
	defer client.Close()
	done := make(chan error, 1)
	go func() { done <- tls.Server(server, s.Config).HandshakeContext(t.Context()) }()
	require.NoError(t, tls.Client(client, &tls.Config{RootCAs: roots, ServerName: "localhost"}).HandshakeContext(t.Context()))
	require.NoError(t, <-done)
}
