package pack

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// MaxKeyFile is the longest key file, in bytes.
const MaxKeyFile = 64 << 10

const (
	keySize   = 32
	keyIDSize = 4
	keyAdvice = "a key is 32 random bytes in hex or base64, as `openssl rand -hex 32` prints them"
)

// ErrKey means that the key of an object is missing, or that keys are given for an object without encryption.
var ErrKey = errors.New("the keys do not fit the backup")

// Keys holds the keys of a key file. The last one encrypts, and all decrypt. A nil *Keys means no encryption.
// Its methods may be called from many goroutines.
type Keys struct {
	byID map[string]*key
	last *key
}

// key is one key. A nil *key means no encryption.
type key struct {
	id     string
	secret []byte
}

// ParseKeys parses a key file in UTF-8: one key on each line, in hex or base64. A # starts a comment. Errors never quote the file.
func ParseKeys(file []byte) (*Keys, error) {
	if len(file) > MaxKeyFile {
		return nil, fmt.Errorf("a key file has at most %d bytes; %s", MaxKeyFile, keyAdvice)
	}
	k := &Keys{byID: map[string]*key{}}
	text := strings.NewReplacer("\uFEFF", "", "\r\n", "\n", "\r", "\n").Replace(string(file)) // joined files have several marks
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		secret, err := hex.DecodeString(line)
		if err != nil {
			secret, err = base64.StdEncoding.DecodeString(line)
		}
		if err != nil || len(secret) != keySize {
			return nil, fmt.Errorf("line %d is not a key: %s", i+1, keyAdvice)
		}
		k.last = &key{secret: secret}
		k.last.id = hex.EncodeToString(k.last.derive("id")[:keyIDSize])
		if other := k.byID[k.last.id]; other != nil && !hmac.Equal(other.secret, secret) {
			return nil, fmt.Errorf("the key on line %d has the id of an earlier key: make another one", i+1)
		}
		k.byID[k.last.id] = k.last
	}
	if k.last == nil {
		return nil, errors.New("the file has no key: " + keyAdvice)
	}
	return k, nil
}

// ID returns the id of the key that encrypts, or "".
func (k *Keys) ID() string {
	if k == nil {
		return ""
	}
	return k.last.id
}

// keyOf returns the key of an object. With keys it refuses a plain object, because anyone could have written that.
func (k *Keys) keyOf(n Name) (found *key, err error) {
	switch {
	case k == nil && n.KeyID == "":
	case k == nil:
		err = fmt.Errorf("%w: %s is encrypted; give the key file", ErrKey, n)
	case n.KeyID == "":
		err = fmt.Errorf("%w: %s is not encrypted; leave out the key file, or use another prefix", ErrKey, n)
	case k.byID[n.KeyID] == nil:
		err = fmt.Errorf("%w: %s needs the key with the id %s; add it to the key file, before the last key", ErrKey, n, n.KeyID)
	default:
		found = k.byID[n.KeyID]
	}
	return found, err
}

// derive returns the HMAC-SHA-256 of a purpose, a zero byte and the data.
func (k *key) derive(purpose string, data ...[]byte) []byte {
	h := hmac.New(sha256.New, k.secret)
	h.Write([]byte(purpose + "\x00"))
	for _, b := range data {
		h.Write(b)
	}
	return h.Sum(nil)
}

// cipher returns the cipher of the object with a salt.
func (k *key) cipher(salt []byte) cipher.AEAD {
	return must(cipher.NewGCM(must(aes.NewCipher(k.derive("object", salt)))))
}

// mask sets the masks of a name. keyed says whether its sums are now the keyed ones.
func (k *key) mask(n *Name, keyed bool) {
	if k != nil && n.IsPack() {
		n.beforeMask = n.Before ^ k.permute(n.Before, n.From, keyed)
	}
	if k != nil && n.Kind != File {
		n.afterMask = n.After ^ k.permute(n.After, n.To, keyed)
	}
}

// permute encrypts or decrypts the sum at a physical offset with a Feistel network. Plain sums would let a reader of the
// listing test guesses of a small pack.
func (k *key) permute(s Sum, at int64, back bool) Sum {
	const rounds = 8
	halves := [2]uint32{uint32(s >> 32), uint32(s)}
	for i := range byte(rounds) {
		if back {
			i = rounds - 1 - i
		}
		input := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64([]byte{i}, uint64(at)), halves[1-i%2])
		halves[i%2] ^= binary.BigEndian.Uint32(k.derive("sum", input))
	}
	return Sum(halves[0])<<32 | Sum(halves[1])
}

// must is for constructors that fail only with wrong constants.
func must[T any](v T, err error) T {
	if err != nil {
		panic("pack: " + err.Error())
	}
	return v
}
