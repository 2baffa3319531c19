package shell

import (
	"regexp"
	"strings"
)

// Split returns the words of a command that was quoted for the user's shell.
func Split(command string) []string {
	words, _ := Current().Read(command, "")
	return words
}

// Read returns the words of the command that begins a text, and its length. The command ends at the first byte of ends that is
// not quoted. Read understands what [Kind.Quote] writes, not the whole language of a shell.
func (k Kind) Read(text, ends string) (words []string, n int) {
	for begins := true; n < len(text); {
		part, size := k.unquote(text[n:], begins || text[n-1] == '=')
		if size == 0 {
			if strings.IndexByte(ends, text[n]) >= 0 {
				break
			}
			part, size = text[n:n+1], 1
			if part == " " {
				n, begins = n+1, true
				continue
			}
		}
		if begins {
			words = append(words, "")
		}
		words[len(words)-1] += part
		n, begins = n+size, false
	}
	return words, n
}

// unquote decodes the quoted part that begins a text. The size is 0 if there is none. Advice stands in double quotes itself, so
// a double quote opens only at the start of a value.
func (k Kind) unquote(text string, startsValue bool) (part string, size int) {
	switch {
	case k == POSIX && text[0] == '\\' && len(text) > 1:
		return text[1:2], 2
	case k == POSIX && text[0] == '\'':
		part, rest, _ := strings.Cut(text[1:], "'")
		return part, len(text) - len(rest)
	case k != POSIX && text[0] == '\'':
		const doubled = singleQuote + "(" + singleQuote + ")"
		if m := regexp.MustCompile(`^'((?:''|[^'])*)'`).FindStringSubmatch(text); m != nil {
			return regexp.MustCompile(doubled).ReplaceAllString(m[1], "$1"), len(m[0])
		}
	case k != POSIX && text[0] == '"' && startsValue:
		return unquoteForCmd(text)
	}
	return "", 0
}

func unquoteForCmd(text string) (part string, size int) {
	part, rest, closed := strings.Cut(text[1:], `"`)
	if !closed {
		return "", 0
	}
	slashes := len(part) - len(strings.TrimRight(part, `\`))
	part, size = part[:len(part)-slashes/2], len(text)-len(rest)
	for c, escape := range cmdEscapes {
		if strings.HasPrefix(rest, escape+`"`) {
			more, n := unquoteForCmd(rest[len(escape):])
			return part + string(c) + more, size + len(escape) + n
		}
	}
	return part, size
}
