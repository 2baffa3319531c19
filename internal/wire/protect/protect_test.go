package protect

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/network"
)

const oldSecret, newSecret = "0123456789abcdef0123456789abcdef", "fedcba9876543210fedcba9876543210"

func secretFile(t *testing.T, text string) network.Protection {
	file := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return network.Protection{SecretFile: file}
}

func load(t *testing.T, f network.Protection) *Keys {
	k, err := Load(f, nil)
	require.NoError(t, err)
	return k
}

// authority returns a function that issues certificates for 127.0.0.1. Their files begin with a byte order mark.
func authority(t *testing.T) func(change func(*x509.Certificate)) *Keys {
	_, caKey, _ := ed25519.GenerateKey(nil)
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}
	return func(change func(*x509.Certificate)) *Keys {
		dir := t.TempDir()
		save := func(name, kind string) func([]byte, error) {
			return func(der []byte, err error) {
				require.NoError(t, err)
				text := append([]byte("\ufeff"), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})...)
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), text, 0o600))
			}
		}
		_, key, _ := ed25519.GenerateKey(nil)
		leaf := &x509.Certificate{IPAddresses: []net.IP{{127, 0, 0, 1}}, NotAfter: ca.NotAfter}
		if change != nil {
			change(leaf)
		}
		save("ca.crt", "CERTIFICATE")(x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey))
		save("tls.crt", "CERTIFICATE")(x509.CreateCertificate(rand.Reader, leaf, ca, key.Public(), caKey))
		save("tls.key", "PRIVATE KEY")(x509.MarshalPKCS8PrivateKey(key))
		return load(t, network.Protection{TLSDir: dir})
	}
}

// meet sends one byte from a server to a client.
func meet(t *testing.T, server, client *Keys) (serverErr, clientErr error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	far, err := l.Accept()
	require.NoError(t, err)
	served := make(chan error)
	go func() {
		c, _, err := Accept(t.Context(), server, far)
		if err == nil {
			_, err = c.Write([]byte{1})
		}
		_ = far.Close()
		served <- err
	}()
	c, err := client.Client(t.Context(), near, l.Addr().String())
	if err == nil {
		_, err = c.Read(make([]byte, 1))
		_ = c.Close()
	}
	return <-served, err
}

func TestBothSidesLearnWhetherTheirCredentialsMatch(t *testing.T) {
	secret := func(text string) *Keys { return load(t, secretFile(t, text)) }
	steps := []*Keys{secret(oldSecret), secret(oldSecret + "\naccept " + newSecret), secret("accept " + oldSecret + "\n" + newSecret), secret(newSecret)}
	issue := authority(t)
	for name, tt := range map[string]struct {
		a, b *Keys
		want error
	}{
		"one secret":            {steps[0], secret(oldSecret), nil},
		"change, first step":    {steps[0], steps[1], nil},
		"change, second step":   {steps[1], steps[2], nil},
		"change, third step":    {steps[2], steps[3], nil},
		"accepted by one side":  {steps[0], steps[2], ErrCredentials},
		"two secrets":           {steps[0], steps[3], ErrCredentials},
		"one authority":         {issue(nil), issue(nil), nil},
		"two authorities":       {issue(nil), authority(t)(nil), ErrCredentials},
		"secret to certificate": {issue(nil), steps[0], ErrCredentials},
		"expired":               {issue(nil), issue(func(c *x509.Certificate) { c.NotAfter = time.Unix(1e9, 0) }), ErrCredentials},
	} {
		for _, sides := range [][2]*Keys{{tt.a, tt.b}, {tt.b, tt.a}} {
			serverErr, clientErr := meet(t, sides[0], sides[1])
			require.ErrorIs(t, serverErr, tt.want, name)
			require.ErrorIs(t, clientErr, tt.want, name)
		}
	}
	serverErr, clientErr := meet(t, nil, steps[0])
	require.ErrorIs(t, serverErr, ErrCredentials)
	require.ErrorIs(t, clientErr, ErrNoHandshake)
}

func TestAMemberChecksItsOwnCertificate(t *testing.T) {
	issue := authority(t)
	require.NoError(t, issue(nil).CheckMember("127.0.0.1"))
	require.ErrorContains(t, issue(nil).CheckMember("b0.shop"), "name b0.shop")
	serverOnly := issue(func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	require.ErrorContains(t, serverOnly.CheckMember("127.0.0.1"), "key usage")
}

func TestASecretGivesTheSameKeyHoweverItIsSaved(t *testing.T) {
	const seed = "0e903cac0bc1fab2b97bee71e90786f3d69484082e4e43a94cd4012b21fd3281" // from `openssl kdf`; all releases must agree
	utf16 := "\xff\xfe" + strings.Join(strings.Split(oldSecret+"\r\n", ""), "\x00") + "\x00"
	for _, text := range []string{oldSecret, oldSecret + "\n", "\ufeff" + oldSecret + "\r\n", "\n " + oldSecret + "\u00a0\t\r\r\x1a", utf16} {
		key := load(t, secretFile(t, text)).server.Certificates[0].PrivateKey.(ed25519.PrivateKey)
		require.Equal(t, seed, hex.EncodeToString(key.Seed()), "%q", text)
	}
}

func TestBadCredentialsAreRefusedWithoutShowingTheSecret(t *testing.T) {
	for want, f := range map[string]network.Protection{
		"holds only the secret":           secretFile(t, "\n"),
		"line 1: the secret is too short": secretFile(t, oldSecret[:31]+"\r\n"),
		"line 2: the secret is too short": secretFile(t, oldSecret+"\naccept x"),
		"on one line":                     secretFile(t, oldSecret+"\n"+newSecret),
		"printable ASCII":                 secretFile(t, oldSecret+"\xe4"),
		"absent":                          {SecretFile: filepath.Join(t.TempDir(), "absent")},
		"want the PEM files":              {TLSDir: t.TempDir()},
		"keep one":                        {SecretFile: "a", TLSDir: "b"},
	} {
		_, err := Load(f, nil)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), oldSecret[:16])
	}
}

func TestRefusalsDoNotFloodTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Refusals
		for _, hosts := range []int{1, 1, 200} {
			var out bytes.Buffer
			for i := range 1000 {
				r.Log(slog.New(slog.NewTextHandler(&out, nil)), "HA", &net.TCPAddr{IP: net.IP{192, 0, 2, byte(i % hosts)}, Port: i}, ErrMissing)
			}
			require.Equal(t, min(hosts, maxLoggedHosts), strings.Count(out.String(), "\n"))
			time.Sleep(time.Minute)
		}
	})
}

func FuzzParseSecrets(f *testing.F) {
	f.Add([]byte("\ufeff" + oldSecret + "\r\naccept " + newSecret))
	f.Fuzz(func(t *testing.T, file []byte) {
		secrets, err := parseSecrets(file)
		if err != nil {
			return
		}
		require.GreaterOrEqual(t, len(secrets[0]), minSecret)
		again, err := parseSecrets([]byte(strings.Join(secrets, "\naccept ")))
		require.NoError(t, err)
		require.Equal(t, secrets, again)
	})
}
