package fastjson

import (
	"encoding/binary"
	"errors"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// quoted reads a string in double or single quotes.
func (r *Reader) quoted() string {
	quote := r.s[r.pos]
	at := r.pos + 1
	from := at
	if quote == '"' {
		from += plainWords(r.s[at:])
	}
	for i := from; i < len(r.s); i++ {
		switch r.s[i] {
		case quote:
			r.pos = i + 1
			return r.s[at:i]
		case '\\':
			return r.escaped(at, i, quote)
		}
	}
	r.pos = len(r.s)
	r.fail("a closing quote is expected")
	return ""
}

// escaped reads the rest of a string that starts at at and has its first backslash at i.
func (r *Reader) escaped(at, i int, quote byte) string {
	var b strings.Builder
	b.Grow(min(len(r.s)-at, 128)) // enough for the properties of most messages
	b.WriteString(r.s[at:i])
	for i < len(r.s) {
		c := r.s[i]
		if c == quote {
			r.pos = i + 1
			return b.String()
		}
		if c != '\\' {
			end := i + 1
			for end < len(r.s) && r.s[end] != '\\' && r.s[end] != quote {
				end++
			}
			b.WriteString(r.s[i:end])
			i = end
			continue
		}
		ch, n := unescape(r.s[i:])
		if n == 0 {
			if strings.IndexByte(r.s[i:], quote) < 0 {
				break // the text ends inside the escape
			}
			r.FailAt(i, errors.New(`invalid escape: write a backslash as \\`))
			return ""
		}
		b.WriteRune(ch)
		i += n
	}
	r.pos = len(r.s)
	r.fail("a closing quote is expected")
	return ""
}

// unescape decodes the escape at the start of s. It returns how many bytes the escape has, 0 if it is invalid.
func unescape(s string) (rune, int) {
	if len(s) < 2 {
		return 0, 0
	}
	switch c := s[1]; c {
	case '"', '\\', '/', '\'':
		return rune(c), 2
	case 'b':
		return '\b', 2
	case 'f', 'F':
		return '\f', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	case 'v':
		return '\v', 2
	case '0', '1', '2', '3', '4', '5', '6', '7':
		return rune(c - '0'), 2
	case 'x':
		if ch, ok := hex(s, 2, 2); ok {
			return ch, 4
		}
	case 'u':
		return unescapeUnicode(s)
	}
	return 0, 0
}

// unescapeUnicode decodes one \uXXXX, or two that form a surrogate pair. Half a pair becomes U+FFFD.
func unescapeUnicode(s string) (rune, int) {
	ch, ok := hex(s, 2, 4)
	if !ok {
		return 0, 0
	}
	if !utf16.IsSurrogate(ch) {
		return ch, 6
	}
	if len(s) > 7 && s[6] == '\\' && s[7] == 'u' {
		if low, ok := hex(s, 8, 4); ok {
			if pair := utf16.DecodeRune(ch, low); pair != utf8.RuneError {
				return pair, 12
			}
		}
	}
	return utf8.RuneError, 6
}

func hex(s string, from, digits int) (ch rune, ok bool) {
	if len(s) < from+digits {
		return 0, false
	}
	n, err := strconv.ParseUint(s[from:from+digits], 16, 16)
	return rune(n), err == nil
}

const hexDigits = "0123456789abcdef"

// AppendString appends s to b as a JSON string in double quotes. It escapes only quotes, backslashes and control
// characters. Invalid UTF-8 becomes U+FFFD.
func AppendString(b []byte, s string) []byte {
	b = append(b, '"')
	from := 0
	for i := plainWords(s); i < len(s); {
		c := s[i]
		if c >= utf8.RuneSelf {
			ch, n := utf8.DecodeRuneInString(s[i:])
			if ch == utf8.RuneError && n == 1 {
				b = append(append(b, s[from:i]...), "\uFFFD"...)
				from = i + 1
			}
			i += n
			continue
		}
		if c < ' ' || c == '"' || c == '\\' {
			b = appendEscape(append(b, s[from:i]...), c)
			from = i + 1
		}
		i++
	}
	return append(append(b, s[from:]...), '"')
}

// plainWords returns the length of a start of s that needs no escapes. It checks eight bytes at a time, for the ids of a batch.
func plainWords(s string) (n int) {
	const ones, tops = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(s); n += 8 {
		w := binary.LittleEndian.Uint64([]byte(s[n : n+8]))
		// Without any top bit in w, a subtraction sets one only if a byte is too small.
		if (w|(w-' '*ones)|((w^('"'*ones))-ones)|((w^('\\'*ones))-ones))&tops != 0 {
			break
		}
	}
	return n
}

func appendEscape(b []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(b, '\\', c)
	case '\n':
		return append(b, '\\', 'n')
	case '\r':
		return append(b, '\\', 'r')
	case '\t':
		return append(b, '\\', 't')
	default:
		return append(b, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
	}
}

// AppendKey appends a member's key and its colon.
func AppendKey(b []byte, key string) []byte { return append(AppendString(b, key), ':') }

// AppendIntKey appends an integer key and its colon. If bare is true, it omits the quotes, as fastjson does.
func AppendIntKey(b []byte, key int64, bare bool) []byte {
	if bare {
		return append(strconv.AppendInt(b, key, 10), ':')
	}
	b = append(b, '"')
	return append(strconv.AppendInt(b, key, 10), '"', ':')
}
