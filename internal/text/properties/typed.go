package properties

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxSize is the size limit of a text in bytes. A file with every setting of a 5.x broker has about 20 KiB.
const MaxSize = 4 << 20

var errTooLarge = fmt.Errorf("%w: larger than the limit of %d MiB: check that this is the right file", ErrSyntax, MaxSize>>20)

// blanks are the characters that an editor does not show around a name or value. The wide ones come from web pages,
// input methods and byte-order marks.
const (
	wideBlanks = "\u00a0\u200b\u3000\ufeff"
	blanks     = " \t\f" + wideBlanks
)

// trimBlanks removes the blanks around a name or value, except for one that is escaped.
func trimBlanks(s string) string {
	s = strings.TrimLeft(s, blanks)
	trimmed := strings.TrimRight(s, blanks)
	if continues(trimmed) {
		_, size := utf8.DecodeRuneInString(s[len(trimmed):])
		return s[:len(trimmed)+size]
	}
	return trimmed
}

// pathStart matches a drive or a dot folder before a single backslash, and a drive's path that ends with one.
var pathStart = regexp.MustCompile(`^([A-Za-z]:|\.\.?)\\($|[^\\])|^[A-Za-z]:\\.*\w\\$`)

// isTypedPath reports whether a value is a Windows path with single backslashes: it starts like one, or it has a
// backslash before a letter or digit that is not an escape.
func isTypedPath(value string) bool {
	for i := 0; i+1 < len(value); i++ {
		if value[i] != '\\' {
			continue
		}
		i++
		r, _ := utf8.DecodeRuneInString(value[i:])
		alphanumeric := unicode.IsLetter(r) || unicode.IsDigit(r)
		if alphanumeric && !strings.ContainsRune("tnrfu", r) {
			return true
		}
	}
	return pathStart.MatchString(value)
}

// endsTypedPath reports whether the backslash at the end of a line belongs to a path, and so does not join the next line.
func endsTypedPath(line string) bool {
	_, value := split(line)
	return isTypedPath(value) && !strings.HasSuffix(strings.TrimRight(value, `\`+blanks), ",")
}

// readValue returns what the text after a separator means.
func readValue(text string) (string, error) {
	if typed := strings.Trim(text, blanks); isTypedPath(typed) {
		return typed[:1] + strings.ReplaceAll(typed[1:], `\\`, `\`), nil // \\host\share keeps its first two
	}
	return unescape(trimBlanks(text))
}
