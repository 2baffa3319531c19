// Package shell quotes the words of advised commands for the user's shell, and reads such commands back.
package shell

import (
	"regexp"
	"strings"
	"unicode"
)

// Kind is a family of shells that quote alike.
type Kind int

// The shells.
const (
	POSIX Kind = iota
	PowerShell
	Cmd
)

// Quote returns a text as one word of the user's shell.
func Quote(text string) string { return Current().Quote(text) }

// Quote returns a text as one word. On Windows, it prefers a form that cmd and PowerShell read alike.
func (k Kind) Quote(text string) string {
	switch {
	case k.isPlain(text):
		return text
	case k == POSIX:
		return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
	case k == PowerShell && needsSingleQuotes(text):
		return "'" + regexp.MustCompile(singleQuote).ReplaceAllString(text, "$0$0") + "'"
	}
	return quoteForCmd(text)
}

// Remove returns the command that removes a directory with all its files.
func (k Kind) Remove(dir string) string {
	if k == Cmd {
		return "rmdir /s /q " + k.Quote(dir)
	}
	return "rm -r " + k.Quote(dir)
}

// singleQuote matches the characters that PowerShell takes for a single quote.
const singleQuote = `['‘’‚‛]`

// needsSingleQuotes reports whether PowerShell would misread a text that is quoted for cmd.
func needsSingleQuotes(text string) bool {
	return strings.ContainsAny(text, "$`%\n\"“”„") || strings.HasSuffix(text, `\`)
}

// isPlain reports whether a text needs no quotes.
func (k Kind) isPlain(text string) bool {
	signs := `_./:@%+=,~-`
	if k != POSIX {
		signs = `_./:+=~-\`
		// PowerShell splits a flag at a dot or a colon. After =, the quote that ends the advice would seem to open a value.
		wouldSplit := strings.HasPrefix(text, "-") && strings.ContainsAny(text, ".:")
		if wouldSplit || strings.HasSuffix(text, "=") {
			return false
		}
	}
	return text != "" && text[0] != '~' && !strings.ContainsFunc(text, func(c rune) bool {
		return !unicode.IsLetter(c) && !unicode.IsNumber(c) && !strings.ContainsRune(signs, c)
	})
}

// cmdEscapes has the characters that double quotes do not protect from cmd. They stand between two quoted parts.
// What lies between two percent signs then has quotes, and names no variable.
var cmdEscapes = map[byte]string{'"': `\^"`, '%': "%", '\n': "^\n\n"}

func quoteForCmd(text string) string {
	var word strings.Builder
	for {
		end := strings.IndexAny(text+`"`, "\"%\n")
		part := text[:end]
		slashes := part[len(strings.TrimRight(part, `\`)):] // a program halves the backslashes before a quote
		word.WriteString(`"` + part + slashes + `"`)
		if end == len(text) {
			return word.String()
		}
		word.WriteString(cmdEscapes[text[end]])
		text = text[end+1:]
	}
}
