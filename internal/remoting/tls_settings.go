package remoting

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/network"
)

// TLSProperties returns the settings tls.server.*, which the broker and the name server share.
func TLSProperties[O any](of func(*O) *network.TLS) []properties.Setting[O] {
	need := properties.Text("tls.server.need.client.auth", func(o *O) *string { return &of(o).ClientAuth })
	need.Get = func(o *O) string { return clientAuthOf(of(o)) }
	authClient := properties.Bool("tls.server.authClient", false, func(o *O) *bool { return &of(o).AuthClient })
	authClient.Get = nil
	return []properties.Setting[O]{
		properties.Text("tls.server.mode", func(o *O) *string { return &of(o).Mode }),
		properties.Text("tls.server.certPath", func(o *O) *string { return &of(o).CertFile }),
		properties.Text("tls.server.keyPath", func(o *O) *string { return &of(o).KeyFile }),
		properties.Ignored[O]("tls.server.keyPassword", ""),
		properties.Text("tls.server.trustCertPath", func(o *O) *string { return &of(o).TrustFile }),
		need, authClient,
	}
}

// clientAuthOf returns ClientAuth with its default.
func clientAuthOf(t *network.TLS) string {
	if t.AuthClient {
		return cmp.Or(t.ClientAuth, "require")
	}
	return t.ClientAuth
}

// requiresCertificates reports whether the handshake admits only clients with a certificate.
func requiresCertificates(t *network.TLS) (bool, error) {
	auth, err := clientAuth(clientAuthOf(t))
	asked := auth == tls.RequireAndVerifyClientCert
	switch {
	case err != nil:
		return false, fmt.Errorf("tls.server.need.client.auth: %w", err)
	case t.AuthClient && auth == tls.NoClientCert:
		return false, errors.New("tls.server.authClient=true checks nothing with tls.server.need.client.auth=none: set that to require, or remove one")
	case t.TrustFile != "" && clientAuthOf(t) == "":
		return false, errors.New("tls.server.trustCertPath (TrustFile) alone checks no client: add tls.server.need.client.auth=require (ClientAuth), or none")
	case t.Config == nil:
		return asked, nil
	case asked && t.Config.ClientAuth != auth:
		return false, errors.New("TLS.Config replaces TLS.ClientAuth: set its ClientAuth to tls.RequireAndVerifyClientCert")
	case t.Config.GetConfigForClient != nil && t.Mode == "":
		return false, errors.New("TLS.Config.GetConfigForClient may require certificates: set TLS.Mode to enforcing, or to permissive")
	}
	return t.Config.ClientAuth == tls.RequireAnyClientCert || t.Config.ClientAuth == tls.RequireAndVerifyClientCert, nil
}

// TLSModeOf returns the mode that t means, or unset if t has neither a mode nor a certificate. It reads no file.
// It refuses settings that ask for client certificates, and would still serve a client without one.
func TLSModeOf(t *network.TLS, unset TLSMode) (TLSMode, error) {
	required, err := requiresCertificates(t)
	switch {
	case err != nil:
		return 0, err
	case t.Mode != "":
	case required:
		return TLSEnforcing, nil
	case t.Config != nil || t.CertFile != "":
		return TLSPermissive, nil
	default:
		return unset, nil
	}
	mode, err := ParseTLSMode(t.Mode)
	if err == nil && required && mode != TLSEnforcing {
		err = fmt.Errorf("client certificates are required, but the TLS mode %s serves plain clients: set tls.server.mode=enforcing", t.Mode)
	}
	return mode, err
}

// ServerTLSOf returns the settings in the form that a [Server] needs. An error names the file or the mode.
func ServerTLSOf(t *network.TLS, log *slog.Logger) (s ServerTLS, err error) {
	if s.Mode, err = TLSModeOf(t, TLSDisabled); err != nil {
		return s, err
	}
	files := CertificateFiles{CertFile: t.CertFile, KeyFile: t.KeyFile, TrustFile: t.TrustFile, ClientAuth: clientAuthOf(t), Logger: log}
	switch {
	case t.Config != nil:
		s.Config = t.Config
	case t.CertFile != "" && t.KeyFile == "":
		err = errors.New("the TLS certificate has no key: set tls.server.keyPath too")
	case t.CertFile == "" && t.KeyFile != "":
		err = errors.New("the TLS key has no certificate: set tls.server.certPath too")
	case t.CertFile != "":
		s.Config, err = files.Config()
	case s.Mode != TLSDisabled:
		s.Config, err = files.selfSigned()
	}
	return s, err
}
