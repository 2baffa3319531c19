package selection

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/textfile"
)

const (
	maxKeyFile = 256 << 20     // bytes of a list of keys
	maxKey     = math.MaxInt16 // bytes; all properties of a message have no more
	// maxWithSpaces is how many lines of a list may have several words, such as a heading. A file with more is some other text.
	maxWithSpaces = 1000
)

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
	number, withSpaces := 0, 0
	for line := range strings.Lines(strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(b))) {
		number++
		key := strings.TrimSpace(line)
		if len(key) >= 2 && key[0] == '"' && key[len(key)-1] == '"' {
			key = strings.TrimSpace(strings.ReplaceAll(key[1:len(key)-1], `""`, `"`))
		}
		if strings.Contains(key, " ") {
			withSpaces++
		}
		switch {
		case len(key) > maxKey:
			return nil, fmt.Errorf("line %d has %d bytes, but a key has at most %d: write one key in each line", number, len(key), maxKey)
		case withSpaces > maxWithSpaces:
			return nil, fmt.Errorf("more than %d of the first %d lines have spaces, but a key is one word: write one key in each line", maxWithSpaces, number)
		case strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r == utf8.RuneError }):
			return nil, fmt.Errorf("line %d is not a key: save the list as text in UTF-8, with one column", number)
		case key != "":
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil, errors.New("the list is empty: write one key in each line")
	}
	return keys, nil
}
