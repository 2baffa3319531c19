package names

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/message"
)

// Parse returns the stored name for a topic or group that a person has typed. Text that can be a stored name is taken as one,
// so system topics stay within reach. The empty text stays empty.
func Parse(text string) string {
	prefix, rest := cutDerived(text)
	switch {
	case text == "", message.ValidTopic(text), strings.HasPrefix(text, LightQueuePrefix):
		return text
	case prefix == RetryPrefix && message.ValidTopic(strings.Replace(rest, "+", "", 1)): // RocketMQ's GROUP+TOPIC
		return text
	}
	return prefix + message.EscapeName(rest)
}

// Show returns the original of a stored name, if that is printable and [Parse] leads back from it. Otherwise it returns the
// stored name.
func Show(stored string) string {
	typed := Typed(stored)
	if _, original := cutDerived(typed); strings.TrimSpace(original) != original || strings.ContainsFunc(original, unprintable) {
		return stored
	}
	return typed
}

// Typed returns the text that [Parse] has escaped to a stored name. It returns any other name unchanged.
func Typed(stored string) string {
	prefix, rest := cutDerived(stored)
	if original := message.UnescapeName(rest); original != rest && Parse(prefix+original) == stored {
		return prefix + original
	}
	return stored
}

// Same reports whether people would type two names alike. RocketMQ stores a name such as "a.b" without escapes.
func Same(a, b string) bool { return a == b || Parse(a) == Parse(b) }

// Among reports whether a list has a name, in the sense of [Same].
func Among(list []string, name string) bool {
	return slices.ContainsFunc(list, func(other string) bool { return Same(other, name) })
}

func unprintable(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }

// cutDerived splits the name of a retry or dead-letter topic after its prefix.
func cutDerived(name string) (prefix, rest string) {
	for _, prefix := range [...]string{RetryPrefix, DeadLetterPrefix} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			return prefix, rest
		}
	}
	return "", name
}

// EscapeControls returns s, escaped as in a Go string if it has characters that a terminal acts on or that turn the text's direction.
func EscapeControls(s string) string {
	if !strings.ContainsFunc(s, unprintable) {
		return s
	}
	q := strconv.Quote(s)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}

// ShowAll applies [Show] to the names in a sentence.
func ShowAll(text string) string { return ReplaceAll(text, Show) }

// ReplaceAll applies show to each word that may be an escaped name. It skips paths and the values of flags, because people
// paste those into a shell.
func ReplaceAll(text string, show func(stored string) string) string {
	if !strings.Contains(text, "%%") && !strings.Contains(text, "%-") {
		return text
	}
	var b strings.Builder
	for start := 0; start < len(text); {
		end := start
		for end < len(text) && message.ValidTopic(text[end:end+1]) {
			end++
		}
		word := text[start:max(end, start+1)]
		if word[0] == '%' && !endsInPathOrFlag(text[:start]) {
			b.WriteString(show(word))
		} else {
			b.WriteString(word)
		}
		start += len(word)
	}
	return b.String()
}

func endsInPathOrFlag(text string) bool {
	flag := strings.TrimRight(text, `'" =`)
	endsInPath := strings.HasSuffix(text, "/") || strings.HasSuffix(text, `\`)
	endsInTopicFlag := strings.HasSuffix(flag, "--topic") || strings.HasSuffix(flag, " -t")
	endsInGroupFlag := strings.HasSuffix(flag, "--group") || strings.HasSuffix(flag, " -g")
	return endsInPath || endsInTopicFlag || endsInGroupFlag
}
