package backup

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// Keys encrypt a backup with AES-256-GCM. Get them from [ReadKeys] or [ParseKeys]. A nil *Keys means no encryption.
type Keys pack.Keys

// ParseKeys parses the text of a key file. Each line holds 32 random bytes in hex or base64, and # starts a comment.
// The last key encrypts, and all decrypt. Errors never quote the text.
func ParseKeys(text []byte) (*Keys, error) {
	text, err := textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	keys, err := pack.ParseKeys(text)
	return (*Keys)(keys), err
}

// ReadKeys reads a key file. See [ParseKeys].
func ReadKeys(path string) (*Keys, error) {
	text, err := safefile.ReadFile(path, pack.MaxKeyFile)
	if err != nil {
		return nil, err
	}
	keys, err := ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}
