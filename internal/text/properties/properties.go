// Package properties reads and writes Java .properties text, the form of RocketMQ's configuration files and of the bodies
// of the configuration requests (25, 26, 318, 319). Text is UTF-8.
package properties

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrSyntax is the class of every parse error.
var ErrSyntax = errors.New("bad properties")

const backslashAdvice = `in a path, write / or \\ instead of \`

// Pair is one property.
type Pair struct {
	Name, Value string
	// Line is the first line of the property and End the last one, counted from 1.
	Line, End int
}

// Parse returns the properties in the order of the text. A line that begins with # or ! is a comment. A backslash at the
// end of a line joins the next line. The first =, : or white space separates name and value. \t, \n, \r, \f and \uXXXX are
// escapes; before any other character the backslash is dropped. If two properties have the same name, Java keeps the last
// one; Parse returns both.
//
// Unlike Java, Parse accepts byte-order marks, drops blanks after a value, and keeps the single backslashes of
// a Windows path. Errors match [ErrSyntax] and name the line.
func Parse(text string) ([]Pair, error) {
	if len(text) > MaxSize {
		return nil, errTooLarge
	}
	if before, _, found := strings.Cut(text, "\x00"); found {
		return nil, fmt.Errorf("%w: line %d: found a zero byte: save the file as UTF-8 text", ErrSyntax, 1+strings.Count(before, "\n"))
	}
	var pairs []Pair
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	for i := 0; i < len(lines); i++ {
		p := Pair{Line: i + 1}
		line := strings.TrimLeft(lines[i], blanks)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		var joined strings.Builder
		for more := continues(line) && !endsTypedPath(line); more; more = continues(line) && !endsTypedPath("="+line) {
			joined.WriteString(line[:len(line)-1])
			line = ""
			i++
			if i < len(lines) {
				line = strings.TrimLeft(lines[i], blanks)
			}
		}
		name, value := split(joined.String() + line)
		p.End = min(i+1, len(lines))
		var err error
		if p.Name, err = unescape(trimBlanks(name)); err == nil {
			p.Value, err = readValue(value)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: line %d: %w; %s", ErrSyntax, p.Line, err, backslashAdvice)
		}
		pairs = append(pairs, p)
	}
	return pairs, nil
}

// continues reports whether the line ends with an odd number of backslashes.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// split splits a line at the first separator that is not escaped.
func split(line string) (name, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
		} else if strings.IndexByte("=: \t\f", line[i]) >= 0 {
			end = i
			break
		}
	}
	value = strings.TrimLeft(line[end:], blanks)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], " \t\f")
	}
	return line[:end], value
}

func unescape(s string) (string, error) {
	if !strings.Contains(s, `\`) {
		return s, nil
	}
	var units []uint16 // consecutive \uXXXX escapes, which may be surrogate pairs
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && s[i+1] == 'u' {
			if i+6 > len(s) {
				return "", errors.New("an escape is cut short")
			}
			n, err := strconv.ParseUint(s[i+2:i+6], 16, 16)
			if err != nil {
				return "", fmt.Errorf("invalid escape %q", s[i:i+6])
			}
			units = append(units, uint16(n))
			i += 5
			continue
		}
		b.WriteString(string(utf16.Decode(units)))
		units = units[:0]
		c := s[i]
		if c == '\\' && i+1 < len(s) {
			i++
			c = unescapeByte(s[i])
		}
		b.WriteByte(c)
	}
	b.WriteString(string(utf16.Decode(units)))
	return b.String(), nil
}

func unescapeByte(c byte) byte {
	switch c {
	case 't':
		return '\t'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 'f':
		return '\f'
	}
	return c
}

// Edit returns the text with new values for some properties. If a property occurs twice, the last one changes; missing
// properties are added at the end. Everything else stays as it is, including comments. Errors are those of [Parse].
func Edit(text string, changes []Pair) (string, error) {
	pairs, err := Parse(text)
	if err != nil {
		return "", err
	}
	values := make(map[string]string, len(changes))
	for _, c := range changes {
		values[c.Name] = c.Value
	}
	lines, next := splitLines(text), 0
	var b []byte
	there := make(map[string]bool, len(changes))
	for _, p := range pairs {
		if value, ok := values[p.Name]; ok {
			there[p.Name] = true
			b = append(b, strings.Join(lines[next:p.Line-1], "")...)
			b = Append(b, p.Name, value)
			next = min(p.End, len(lines))
		}
	}
	rest := strings.Join(lines[next:], "")
	b = append(b, rest...)
	if rest != "" && !strings.HasSuffix(rest, "\n") && !strings.HasSuffix(rest, "\r") {
		b = append(b, '\n')
	}
	if continues(strings.TrimRight(rest, "\r\n")) { // the next line must not become a part of it
		if strings.HasSuffix(rest, "\r") {
			b = append(b, '\n') // together one line break
		}
		b = append(b, '\n')
	}
	for _, c := range changes {
		if !there[c.Name] {
			there[c.Name] = true
			b = Append(b, c.Name, values[c.Name])
		}
	}
	return string(b), nil
}

// splitLines splits a text after each line break.
func splitLines(text string) (lines []string) {
	for text != "" {
		n := strings.IndexAny(text, "\r\n") + 1
		switch {
		case n == 0:
			n = len(text)
		case strings.HasPrefix(text[n-1:], "\r\n"):
			n++
		}
		lines, text = append(lines, text[:n]), text[n:]
	}
	return lines
}

// Append appends one property and a line feed, in a form that [Parse] reads back.
func Append(b []byte, name, value string) []byte {
	b = appendEscaped(b, name, "=: #!")
	b = append(b, '=')
	escaped := appendEscaped(nil, value, "")
	if isTypedPath(string(escaped)) {
		escaped = appendEscaped(nil, value, ":.")
	}
	b = append(b, escaped...)
	return append(b, '\n')
}

func appendEscaped(b []byte, s, special string) []byte {
	for i := 0; i < len(s); i++ {
		r, size := utf8.DecodeRuneInString(s[i:])
		switch c := s[i]; {
		case c == 0, strings.ContainsRune(wideBlanks, r), c == ' ' && i == len(s)-1:
			b = fmt.Appendf(b, `\u%04x`, r)
			i += size - 1
		case c == '\\':
			b = append(b, '\\', '\\')
		case c == '\n':
			b = append(b, '\\', 'n')
		case c == '\r':
			b = append(b, '\\', 'r')
		case c == '\t':
			b = append(b, '\\', 't')
		case c == '\f':
			b = append(b, '\\', 'f')
		case strings.IndexByte(special, c) >= 0, i == 0 && (c == ' ' || c >= 0xfe): // 0xfe and 0xff would start UTF-16
			b = append(b, '\\', c)
		default:
			b = append(b, c)
		}
	}
	return b
}
