// Package protect guards the HA port and the port of a group with TLS 1.3, in which both sides show a certificate.
//
// The certificates come from a private authority, or from a shared secret. A secret yields an Ed25519 key pair through
// HKDF, and each side requires that public key from the other.
package protect

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/network"
)

// Advice tells an operator how to protect the port of a group.
const Advice = "give all members haSecretFile=FILE with one secret from `openssl rand -hex 32`, or haTLSDir=FOLDER; in Go, set a network.Protection"

// Keys are loaded credentials.
type Keys struct {
	files          network.Protection
	server, client *tls.Config
}

// Load reads credentials. It returns nil if f names none. log receives reloads of a certificate, and may be nil.
func Load(f network.Protection, log *slog.Logger) (*Keys, error) {
	k := &Keys{files: f}
	switch {
	case f == network.Protection{}:
		return nil, nil
	case f.SecretFile != "" && f.TLSDir != "":
		return nil, errors.New("both a secret (haSecretFile) and certificates (haTLSDir) are set: keep one")
	case f.SecretFile != "":
		if err := k.loadSecret(); err != nil {
			return nil, fmt.Errorf("haSecretFile: %w; create a secret with `openssl rand -hex 32`", err)
		}
	default:
		if err := k.loadCertificates(log); err != nil {
			return nil, fmt.Errorf("haTLSDir %s: %w; want the PEM files ca.crt, tls.crt and tls.key", f.TLSDir, err)
		}
	}
	k.server.MinVersion, k.client.MinVersion, k.server.SessionTicketsDisabled = tls.VersionTLS13, tls.VersionTLS13, true
	return k, nil
}

func (k *Keys) loadCertificates(log *slog.Logger) (err error) {
	dir := k.files.TLSDir
	files := remoting.CertificateFiles{
		CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"), TrustFile: filepath.Join(dir, "ca.crt"),
		ClientAuth: "require", Logger: log,
	}
	if k.server, err = files.Config(); err != nil {
		return err
	}
	k.client = &tls.Config{RootCAs: k.server.ClientCAs, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return k.server.GetCertificate(nil)
	}}
	return nil
}

// CheckMember returns an error if other members would refuse these keys from the member at host.
func (k *Keys) CheckMember(host string) error {
	if k.files.TLSDir == "" {
		return nil
	}
	own, err := k.server.GetCertificate(nil)
	if err != nil {
		return err
	}
	o := x509.VerifyOptions{DNSName: host, Roots: k.server.ClientCAs, Intermediates: x509.NewCertPool()}
	for _, der := range own.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil { // Verify reports a broken chain
			o.Intermediates.AddCert(c)
		}
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		o.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := own.Leaf.Verify(o); err != nil {
			return fmt.Errorf("haTLSDir %s: %w; tls.crt must be signed by ca.crt, name %s, and allow serverAuth and clientAuth",
				k.files.TLSDir, err, host)
		}
	}
	return nil
}

// Trusting returns the configuration of a client that trusts the certificates in a PEM file.
func Trusting(file string) (*tls.Config, error) {
	return (&remoting.CertificateFiles{TrustFile: file}).ClientConfig()
}
