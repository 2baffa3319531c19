package selection

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

// maxKeyFile limits a list of keys, in bytes.
const maxKeyFile = 256 << 20

// readKeys reads a list of keys from a file or a pipe.
func readKeys(name string) ([]string, error) {
	b, err := textfile.Read(name, maxKeyFile)
	if err != nil {
		return nil, err
	}
	keys, err := ParseKeys(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return keys, nil
}

// ParseKeys returns the keys of a list in UTF-8, one in each line. It ignores blank lines, byte order marks, and the
// spaces around a key. A key in double quotes, as in CSV or JSON, loses them. A list without a key is an error.
func ParseKeys(b []byte) (keys []string, err error) {
	number := 0
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(b))) {
		number++
		key := strings.TrimSpace(line)
		if len(key) >= 2 && key[0] == '"' && key[len(key)-1] == '"' {
			key = strings.TrimSpace(strings.ReplaceAll(key[1:len(key)-1], `""`, `"`))
		}
		if strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r == utf8.RuneError }) {
			return nil, fmt.Errorf("line %d is not a key: save the list as text in UTF-8, with one column", number)
		}
		if key != "" {
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil, errors.New("the list is empty: write one key in each line")
	}
	return keys, nil
}
