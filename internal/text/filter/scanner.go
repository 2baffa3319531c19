package filter

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// class is the kind of a token.
type class uint8

const (
	endToken    class = iota
	symbolToken       // an operator or a keyword
	nameToken
	stringToken
	integerToken
	floatToken
)

// scanner reads one token at a time. It never looks further, because an ignored rest may hold any characters.
// After the first error it yields only endToken.
type scanner struct {
	text       string
	class      class
	token      string // a keyword in upper case; a string without its quotes
	start, end int    // of the token in text
	count      int
	err        error
}

func (s *scanner) fail(at int, format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf("position %d: %s", utf8.RuneCountInString(s.text[:at])+1, fmt.Sprintf(format, args...))
	}
	s.class, s.token, s.start, s.end = endToken, "", len(s.text), len(s.text)
}

func (s *scanner) next() {
	rest := skipSpace(s.text[s.end:])
	s.start = len(s.text) - len(rest)
	s.count++
	switch {
	case rest == "":
		s.emit(endToken, 0)
	case rest[0] == '\'':
		s.scanString(rest)
	case isLetter(rest[0]):
		s.scanWord(rest)
	case countDigits(strings.TrimPrefix(rest, ".")) > 0:
		s.scanNumber(rest)
	case strings.HasPrefix(rest, "<>"), strings.HasPrefix(rest, "<="), strings.HasPrefix(rest, ">="):
		s.emit(symbolToken, 2)
	case strings.IndexByte("=<>(),+-", rest[0]) >= 0:
		s.emit(symbolToken, 1)
	default:
		r, _ := utf8.DecodeRuneInString(rest)
		s.fail(s.start, "unexpected character %q; %s", r, adviceFor(r))
	}
}

func (s *scanner) emit(c class, length int) {
	s.class, s.end = c, s.start+length
	s.token = s.text[s.start:s.end]
}

func adviceFor(r rune) string {
	switch r {
	case '"':
		return "put strings in single quotes"
	case '!':
		return "write <> or NOT"
	case '|', '&':
		return "write OR or AND, and select tags with TAGS IN ('a', 'b')"
	case '*':
		return "there is no arithmetic, and TRUE selects every message"
	case '/':
		return "there is no arithmetic, and a comment must end with */"
	}
	return "a name consists of ASCII letters, digits, _ and $"
}

// skipSpace skips white space and comments. Two dashes without a later line end are minus signs.
func skipSpace(s string) string {
	for {
		s = strings.TrimLeft(s, " \t\n\r\f")
		switch {
		case strings.HasPrefix(s, "--") && strings.ContainsAny(s, "\r\n"):
			s = s[strings.IndexAny(s, "\r\n"):]
		case strings.HasPrefix(s, "/*") && strings.Contains(s[2:], "*/"):
			_, s, _ = strings.Cut(s[2:], "*/")
		default:
			return s
		}
	}
}

// scanString takes the longest string. If the closing quote is missing, half of the last doubled quote serves as one.
func (s *scanner) scanString(rest string) {
	length := 0
	for i := 1; i < len(rest); i++ {
		if rest[i] != '\'' {
			continue
		}
		i++
		length = i
		if !strings.HasPrefix(rest[i:], "'") {
			break
		}
	}
	if length == 0 {
		s.fail(s.start, "the string has no closing quote")
		return
	}
	s.emit(stringToken, length)
	s.token = strings.ReplaceAll(rest[1:length-1], "''", "'")
}

func (s *scanner) scanWord(rest string) {
	n := 1
	for n < len(rest) && (isLetter(rest[n]) || isDigit(rest[n])) {
		n++
	}
	s.emit(nameToken, n)
	switch upper := strings.ToUpper(s.token); upper {
	case "AND", "OR", "NOT", "IS", "NULL", "TRUE", "FALSE", "BETWEEN", "IN", "CONTAINS", "STARTSWITH", "ENDSWITH":
		s.class, s.token = symbolToken, upper
	}
}

func (s *scanner) scanNumber(rest string) {
	whole := countDigits(rest)
	n := whole
	if startsWithAny(rest[n:], ".") {
		n += 1 + countDigits(rest[n+1:])
	}
	n += exponentLength(rest[n:], "eE")
	switch {
	case n > whole:
		s.emit(floatToken, n)
	case rest[0] == '0': // 03 and 0L are two tokens each
		s.emit(integerToken, 1)
	case startsWithAny(rest[n:], "lL"):
		s.emit(integerToken, n+1)
	default:
		s.emit(integerToken, n)
	}
}

func isLetter(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '_' || c == '$'
}
