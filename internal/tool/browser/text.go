package browser

import (
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/tool/body"
)

// relative describes a time in ms as seen from now.
func relative(ms int64) string {
	ahead := ms - time.Now().UnixMilli()
	if ahead > 0 {
		return "in " + words.Period(ahead)
	}
	return words.Period(-ahead) + " ago"
}

// timeField formats a time for an address. That is in UTC for everybody. 0 becomes empty.
func timeField(ms int64) string { return timeInput(ms, time.UTC) }

// timeInput formats a time for an input of a form. 0 becomes empty.
func timeInput(ms int64, zone *time.Location) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).In(zone).Format("2006-01-02T15:04:05.999Z07:00")
}

// clip returns about limit bytes of a text. It cuts between characters, and marks the cut.
func clip(text []byte, limit int) string {
	if len(text) <= limit {
		return string(text)
	}
	for range utf8.UTFMax - 1 {
		if !utf8.RuneStart(text[limit]) {
			limit--
		}
	}
	return string(text[:limit]) + "…"
}

// token is a piece of a formatted body. Class selects its colour.
type token struct{ Class, Text string }

// maxIndent keeps deeply nested JSON from growing without bound, as it would with json.Indent.
const maxIndent = 16

var jsonToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?|\{\s*\}|\[\s*\]|[{}\[\],:]|[^\s{}\[\],:"]+`)

var jsonEscape = regexp.MustCompile(`\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[[:xdigit:]]{4}|\\.`)

// readableJSON replaces the escapes that stand for visible characters. The result is JSON with the same meaning.
func readableJSON(text string) string {
	return jsonEscape.ReplaceAllStringFunc(text, func(escape string) string {
		r, _ := utf8.DecodeRune(body.AppendUnescaped(nil, []byte(escape)))
		if r == '"' || r == '\\' || r == utf8.RuneError || !unicode.IsGraphic(r) {
			return escape
		}
		return string(r)
	})
}

// formatJSON indents JSON, which may be cut short. It keeps the order of fields and the digits of numbers.
func formatJSON(text string) []token {
	var out []token
	depth := 0
	newline := func() string { return "\n" + strings.Repeat("  ", max(0, min(depth, maxIndent))) }
	parts := jsonToken.FindAllString(readableJSON(text), -1)
	for i, word := range parts {
		t := token{Text: word}
		switch {
		case word == "{" || word == "[":
			depth++
			t.Text += newline()
		case word == "}" || word == "]":
			depth--
			t.Text = newline() + word
		case word == ",":
			t.Text += newline()
		case word == ":":
			t.Text += " "
		case i+1 < len(parts) && parts[i+1] == ":":
			t.Class = "field"
		case word[0] == '"':
			t.Class = "string"
		default:
			t.Class = "literal"
		}
		out = append(out, t)
	}
	return out
}
