package remoting

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"time"
)

// selfSigned returns a server's configuration with a new certificate that exists only in memory. It uses RSA, which
// every Java client supports.
func (f *CertificateFiles) selfSigned() (*tls.Config, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "rocketstore"}, DNSNames: []string{"localhost"},
		NotBefore: time.Now().AddDate(0, 0, -1), NotAfter: time.Now().AddDate(10, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	if f.Logger != nil {
		f.Logger.Warn("TLS uses a self-signed certificate, which clients cannot verify: set tls.server.certPath and tls.server.keyPath")
	}
	cert := &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	return f.serverConfig(func() *tls.Certificate { return cert })
}
