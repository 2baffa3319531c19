package remoting

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// TLSMode defines which connections a server accepts, like Java's tls.server.mode.
type TLSMode int

// The modes. A server without a certificate is always Disabled.
const (
	// TLSDisabled closes connections that begin a TLS handshake.
	TLSDisabled TLSMode = iota
	// TLSPermissive accepts both kinds. The first byte of a connection shows which kind it is.
	TLSPermissive
	// TLSEnforcing closes plain connections.
	TLSEnforcing
)

// ParseTLSMode reads "disabled", "permissive" or "enforcing".
func ParseTLSMode(s string) (TLSMode, error) {
	switch strings.ToLower(s) {
	case "disabled":
		return TLSDisabled, nil
	case "permissive":
		return TLSPermissive, nil
	case "enforcing":
		return TLSEnforcing, nil
	}
	return 0, fmt.Errorf("TLS mode %q is not disabled, permissive or enforcing", s)
}

// ServerTLS configures how a server treats encrypted connections.
type ServerTLS struct {
	Mode TLSMode
	// Config is required unless the mode is TLSDisabled. [CertificateFiles.Config] returns one that follows changes of its
	// files.
	Config *tls.Config
}

func (t *ServerTLS) check() error {
	if t.Mode < TLSDisabled || t.Mode > TLSEnforcing {
		return fmt.Errorf("TLS mode %d", t.Mode)
	}
	if t.Mode != TLSDisabled && t.Config == nil {
		return errors.New("TLS needs a certificate")
	}
	return nil
}

// handshakeRecord is the first byte of a TLS connection. The first byte of a plain frame is the top byte of L, at most 1.
const handshakeRecord = 0x16

// errRefusedTLS is the class of errors that a server's administrator should see: its settings or a certificate keep a client away.
var errRefusedTLS = errors.New("TLS")

var (
	errEncrypted = fmt.Errorf("%w: the client wants an encrypted connection, but the server has no certificate or its TLS mode is disabled", errRefusedTLS)
	errPlain     = fmt.Errorf("%w: the client does not encrypt, but the server's TLS mode is enforcing", errRefusedTLS)
)

// secure reads the first byte of nc, does the handshake if the client starts one, and returns the connection to use.
func (t *ServerTLS) secure(ctx context.Context, nc net.Conn, idle, handshake time.Duration) (net.Conn, error) {
	if err := nc.SetReadDeadline(time.Now().Add(idle)); err != nil {
		return nil, err
	}
	peeked, encrypted, err := PeekTLS(nc)
	switch {
	case err != nil:
		return nil, err
	case encrypted && t.Mode == TLSDisabled:
		return nil, errEncrypted
	case !encrypted && t.Mode == TLSEnforcing:
		return nil, errPlain
	case !encrypted:
		return peeked, nil
	}
	ctx, cancel := context.WithTimeout(ctx, handshake)
	defer cancel()
	if err := nc.SetReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	c := tls.Server(peeked, t.Config)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, fmt.Errorf("%w handshake: %w", errRefusedTLS, err)
	}
	return c, nil
}

// PeekTLS waits for the first byte of nc and reports whether it begins a TLS handshake. Use the result instead of nc.
func PeekTLS(nc net.Conn) (_ net.Conn, encrypted bool, err error) {
	var first [1]byte
	if _, err := nc.Read(first[:]); err != nil {
		return nil, false, err
	}
	return &peekedConn{Conn: nc, first: first[0], full: true}, first[0] == handshakeRecord, nil
}

// peekedConn returns the byte that PeekTLS has read before all others.
type peekedConn struct {
	net.Conn
	first byte
	full  bool // first was not read yet; used by the reading goroutine only
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) {
	if c.full && len(p) > 0 {
		p[0], c.full = c.first, false
		return 1, nil
	}
	return c.Conn.Read(p)
}

// CertificateFiles name PEM files of a server or client. Handshakes check the files for changes, at most once in the time
// Every. If changed files cannot be loaded, that is logged and the last good certificate stays in use.
type CertificateFiles struct {
	// CertFile and KeyFile are the certificate chain and its private key, which must not be encrypted.
	CertFile, KeyFile string
	// TrustFile has the certificates that may sign the peer's certificate. Empty: the system's for a client, none for a
	// server.
	TrustFile string
	// ClientAuth is what a server requires of its clients, like Java's tls.server.need.client.auth: "" or "none",
	// "optional", "require".
	ClientAuth string
	// Every is the time between two checks of the files. Default 1 s.
	Every time.Duration
	// Logger receives reloads and files that cannot be loaded. Default: discard.
	Logger *slog.Logger
}

// Config loads the files and returns a server's configuration that follows their changes. Only the certificate and its key
// are reloaded, not the trusted certificates.
func (f *CertificateFiles) Config() (*tls.Config, error) {
	r := &certReloader{files: *f}
	r.files.Every = cmp.Or(f.Every, time.Second)
	r.files.Logger = cmp.Or(f.Logger, slog.New(slog.DiscardHandler))
	r.stamp, r.checked = r.stamps(), time.Now()
	cert, err := loadKeyPair(f.CertFile, f.KeyFile)
	if err != nil {
		return nil, fmt.Errorf("certificate: %w", err)
	}
	r.cert = &cert
	r.logExpired(r.checked)
	return f.serverConfig(r.current)
}

func (f *CertificateFiles) serverConfig(certificate func() *tls.Certificate) (*tls.Config, error) {
	c := &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate(), nil },
	}
	var err error
	if c.ClientAuth, err = clientAuth(f.ClientAuth); err != nil {
		return nil, err
	}
	if f.TrustFile != "" {
		if c.ClientCAs, err = loadPool(f.TrustFile); err != nil {
			return nil, err
		}
	} else if c.ClientAuth != tls.NoClientCert {
		return nil, errors.New("client authentication needs the certificates to trust")
	}
	return c, nil
}

// ClientConfig returns a client's configuration: TrustFile checks the server, and the certificate, if there is one, is
// shown to the server.
func (f *CertificateFiles) ClientConfig() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.CertFile != "" {
		server, err := (&CertificateFiles{CertFile: f.CertFile, KeyFile: f.KeyFile, Every: f.Every, Logger: f.Logger}).Config()
		if err != nil {
			return nil, err
		}
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return server.GetCertificate(nil)
		}
	}
	if f.TrustFile != "" {
		pool, err := loadPool(f.TrustFile)
		if err != nil {
			return nil, err
		}
		c.RootCAs = pool
	}
	return c, nil
}

func clientAuth(s string) (tls.ClientAuthType, error) {
	switch strings.ToLower(s) {
	case "", "none":
		return tls.NoClientCert, nil
	case "optional":
		return tls.VerifyClientCertIfGiven, nil
	case "require":
		return tls.RequireAndVerifyClientCert, nil
	}
	return 0, fmt.Errorf("client authentication %q is not none, optional or require", s)
}

// maxPEMFile bounds the bytes of a file of certificates or keys. A system's whole trust store has about 200 KiB.
const maxPEMFile = 4 << 20

// readPEM also reads files with a byte order mark in front of each joined part.
func readPEM(file string) ([]byte, error) {
	text, err := textfile.Read(file, maxPEMFile)
	return bytes.ReplaceAll(text, []byte("\ufeff"), nil), err
}

func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := readPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

func loadPool(file string) (*x509.CertPool, error) {
	pem, err := readPEM(file)
	if err != nil {
		return nil, fmt.Errorf("trusted certificates: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("trusted certificates: none in %s", file)
	}
	return pool, nil
}

// certReloader holds the last certificate that could be loaded.
type certReloader struct {
	files CertificateFiles

	mu      sync.Mutex
	cert    *tls.Certificate
	stamp   [2]fileStamp // of the files when they were last loaded or refused
	checked time.Time
	logged  bool // that cert has expired
}

type fileStamp struct {
	modified time.Time
	size     int64
}

func stampOf(file string) fileStamp {
	info, err := os.Stat(file)
	if err != nil {
		return fileStamp{}
	}
	return fileStamp{info.ModTime(), info.Size()}
}

// current returns the certificate for a new handshake.
func (r *certReloader) current() *tls.Certificate {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.checked) >= r.files.Every {
		r.checked = now
		if stamp := r.stamps(); stamp != r.stamp {
			r.reload(stamp)
		}
		r.logExpired(now)
	}
	return r.cert
}

// logExpired logs once that the certificate has expired: clients refuse it, and only they see why. The caller holds mu.
func (r *certReloader) logExpired(now time.Time) {
	if end := r.cert.Leaf.NotAfter; !r.logged && now.After(end) {
		r.logged = true
		r.files.Logger.Error("certificate has expired, clients will refuse it: replace the file", "file", r.files.CertFile, "expired", end)
	}
}

// reload loads changed files and keeps the result if it is valid. The caller holds mu.
func (r *certReloader) reload(stamp [2]fileStamp) {
	cert, err := loadKeyPair(r.files.CertFile, r.files.KeyFile)
	r.stamp = stamp
	if err != nil {
		r.files.Logger.Warn("certificate not reloaded", "file", r.files.CertFile, "err", err)
		return
	}
	r.cert, r.logged = &cert, false
	r.files.Logger.Info("certificate reloaded", "file", r.files.CertFile)
}

func (r *certReloader) stamps() [2]fileStamp {
	return [2]fileStamp{stampOf(r.files.CertFile), stampOf(r.files.KeyFile)}
}
