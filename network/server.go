package network

import "crypto/tls"

// TLS configures the encrypted connections of a broker or name server.
// The zero value means no TLS: connections that start a handshake are closed.
type TLS struct {
	// Mode is disabled, permissive (both kinds are accepted) or enforcing. Required client certificates allow only enforcing.
	// Default: enforcing with them, permissive with a certificate, otherwise disabled. Without a certificate, the other modes
	// generate a self-signed one. Java: tls.server.mode.
	Mode string
	// CertFile and KeyFile are PEM files. They are loaded again after a change. Java: tls.server.certPath,
	// tls.server.keyPath.
	CertFile, KeyFile string
	// TrustFile has the certificates that may sign clients' certificates. It needs ClientAuth, which is none, optional or
	// require. Java: tls.server.trustCertPath, tls.server.need.client.auth.
	TrustFile, ClientAuth string
	// AuthClient makes require the default of ClientAuth. Java: tls.server.authClient.
	AuthClient bool
	// Config, if not nil, is used instead of the files. With GetConfigForClient, it needs Mode.
	Config *tls.Config
}

// Protection names the credentials for the HA port and the port of a broker group.
// Set one field; the zero value means no protection.
type Protection struct {
	// SecretFile holds one line of at least 32 random characters, the same on all sides. Further lines of the form
	// "accept SECRET" admit peers with another secret while the secret is changed. Setting: haSecretFile.
	SecretFile string
	// TLSDir holds the PEM files ca.crt, tls.crt and tls.key. Every certificate that ca.crt has signed is admitted.
	// The last two files are read again after a change. Setting: haTLSDir.
	TLSDir string
}
