package protect

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

const (
	// minSecret is the least length of a secret. Every caller sees the public key, and can test guesses against it.
	minSecret     = 32
	maxSecretFile = 1 << 20
	// keyLabel is part of the protocol: another label yields other keys.
	keyLabel = "rocketstore haSecretFile ed25519 v1"
)

var errOtherSecret = errors.New("the other side does not have this secret")

func (k *Keys) loadSecret() error {
	text, err := textfile.Read(k.files.SecretFile, maxSecretFile)
	if err != nil {
		return err
	}
	secrets, err := parseSecrets(text)
	if err != nil {
		return fmt.Errorf("%s: %w", k.files.SecretFile, err)
	}
	var keys []ed25519.PrivateKey
	for _, secret := range secrets {
		seed, err := hkdf.Key(sha256.New, []byte(secret), nil, keyLabel, ed25519.SeedSize)
		if err != nil {
			return err
		}
		keys = append(keys, ed25519.NewKeyFromSeed(seed))
	}
	blank := new(x509.Certificate) // only its key counts
	der, err := x509.CreateCertificate(rand.Reader, blank, blank, keys[0].Public(), keys[0])
	if err != nil {
		return err
	}
	k.server = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: keys[0]}},
		// The comparison of keys replaces the check of a chain. TLS still proves that the peer has the private key.
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			for _, key := range keys {
				if len(s.PeerCertificates) > 0 && key.Public().(ed25519.PublicKey).Equal(s.PeerCertificates[0].PublicKey) {
					return nil
				}
			}
			return errOtherSecret
		},
	}
	k.client = k.server
	return nil
}

// parseSecrets returns the own secret, followed by those that are only accepted. Its errors never quote the file.
func parseSecrets(text []byte) (secrets []string, err error) {
	hasOwn := false
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n") {
		words := strings.FieldsFunc(line, isBlank)
		if len(words) == 0 {
			continue
		}
		switch secret, accepted := strings.CutPrefix(strings.Join(words, " "), "accept "); {
		case strings.ContainsFunc(secret, func(r rune) bool { return r < ' ' || r > '~' }):
			return nil, fmt.Errorf("line %d: want printable ASCII characters only", i+1)
		case hasOwn && !accepted:
			return nil, fmt.Errorf(`line %d: want the secret on one line, and "accept " before any other secret`, i+1)
		case len(secret) < minSecret:
			return nil, fmt.Errorf("line %d: the secret is too short, want %d characters or more", i+1, minSecret)
		case accepted:
			secrets = append(secrets, secret)
		default:
			secrets, hasOwn = slices.Insert(secrets, 0, secret), true
		}
	}
	if !hasOwn {
		return nil, errors.New("want a line that holds only the secret")
	}
	return secrets, nil
}

// isBlank also matches what editors add unseen: a byte order mark, a space without width, the end mark of DOS.
func isBlank(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' || r == '\u200b' || r == '\x1a' }
