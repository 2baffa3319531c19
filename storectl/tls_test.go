package main

import (
	"crypto/x509"
	"encoding/pem"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// loopbackCertificate returns the PEM files of a certificate for 127.0.0.1.
func loopbackCertificate(t *testing.T) (cert, key string) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	der, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	return tempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))),
		tempFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

func TestClientsAndBrokersReachServersThatEnforceTLS(t *testing.T) {
	t.Parallel()
	cert, key := loopbackCertificate(t)
	enforce := []string{"--set", "tls.server.mode=enforcing", "--set", "tls.server.certPath=" + cert, "--set", "tls.server.keyPath=" + key}
	ns := startNamesrv(t, enforce...).namesrv
	startBroker(t, append(enforce, "-n", ns, "--tls-trust", cert)...)
	for _, args := range [][]string{
		{"send", "-t", "T", "hello"},
		strings.Fields("consume -t T --from first --count 1"),
		{"import", exportOf(t, source(t, 3))},
	} {
		retryUntil(t, func() (bool, string) {
			status, _, errOut := call(t, append(args, "-n", ns, "--tls-trust", cert)...)
			return status == cli.StatusFine, errOut
		})
	}
	status, _, _ := call(t, "send", "-n", ns, "-t", "T", "plain")
	require.Equal(t, cli.StatusTrouble, status)
}

func TestHalfATLSKeyPairNamesTheMissingSetting(t *testing.T) {
	t.Parallel()
	for given, missing := range map[string]string{"certPath": "keyPath", "keyPath": "certPath"} {
		_, _, errOut := call(t, "namesrv", "--port", "0", "--set", "tls.server."+given+"=a.pem")
		require.Contains(t, errOut, "set tls.server."+missing)
	}
}
