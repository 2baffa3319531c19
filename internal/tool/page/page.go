// Package page has what the HTML report and the message browser share: the style, formats, links and safe rendering.
package page

import (
	"fmt"
	"html/template"
	"io"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/tool/style"
)

// New returns an empty template with the shared functions.
func New() *template.Template {
	return template.New("").Funcs(template.FuncMap{
		"bytes": Bytes, "percent": percent, "ratio": ratio, "names": names.ShowAll, "link": Link,
		"count": Count, "counted": Counted, "name": names.Show,
		"time":       func(ms int64) string { return Clock(ms, time.UTC) },
		"recordlink": func(int64) string { return "" }, // only a server has these pages
		"hexlink":    func(string, int64) string { return "" },
		"style":      func() template.CSS { return template.CSS(style.Page) }, //nolint:gosec // it is a file of this module
	})
}

// Link returns an address with the parameters that are not empty. If a name repeats, its last value counts.
// The address is relative, so that it keeps the token of the page.
func Link(path string, namesAndValues ...any) string {
	return Changed(path, nil, namesAndValues...)
}

// Changed is like [Link], but begins with some parameters.
func Changed(path string, parameters url.Values, namesAndValues ...any) string {
	q := url.Values{}
	maps.Copy(q, parameters)
	for pair := range slices.Chunk(namesAndValues, 2) {
		switch name, value := fmt.Sprint(pair[0]), fmt.Sprint(pair[1]); {
		case value == "":
			q.Del(name)
		case TakesName(name):
			q.Set(name, names.Show(names.Parse(value))) // a form would drop the spaces around a name
		default:
			q.Set(name, value)
		}
	}
	return (&url.URL{Path: "." + path, RawQuery: q.Encode()}).String()
}

// TakesName reports whether the value of a parameter is a topic or a group.
func TakesName(parameter string) bool {
	return parameter == "topic" || parameter == "group" || parameter == "behind"
}

// Render executes a template and replaces invisible characters with Go escapes. html/template lets them through, and a
// right-to-left override can disguise a name. Filtering the finished page covers every field.
func Render(w io.Writer, t *template.Template, name string, v any) error {
	var text strings.Builder
	if err := t.ExecuteTemplate(&text, name, v); err != nil {
		return err
	}
	page := make([]byte, 0, text.Len())
	for i, r := range text.String() {
		switch rest := text.String()[i:]; {
		case r == utf8.RuneError && !strings.HasPrefix(rest, "\ufffd"):
			page = fmt.Appendf(page, `\x%02x`, rest[0])
		case unicode.IsGraphic(r) || r == '\n' || r == '\r' || r == '\t':
			page = utf8.AppendRune(page, r)
		default:
			page = append(page, strings.Trim(strconv.QuoteRune(r), "'")...)
		}
	}
	_, err := w.Write(page)
	return err
}

// Clock formats a time in milliseconds, with its offset from UTC.
func Clock(ms int64, zone *time.Location) string {
	if ms == 0 {
		return "-"
	}
	if ms < 0 || ms > 253402300799999 {
		return strconv.FormatInt(ms, 10)
	}
	return time.UnixMilli(ms).In(zone).Format("2006-01-02 15:04:05.000Z07:00")
}

// Bytes formats a number of bytes for people.
func Bytes(n int64) string {
	units := []string{"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"}
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	f, u := float64(n)/(1<<10), 0
	for f >= 1<<10 && u < len(units)-1 {
		f, u = f/(1<<10), u+1
	}
	return fmt.Sprintf("%.1f %s", f, units[u])
}

func percent(part, all int64) string { return ratio(float64(part) / float64(max(all, 1))) }

func ratio(f float64) string { return fmt.Sprintf("%.1f%%", 100*f) }

// Count formats a number with commas.
func Count(n int64) string {
	text := strconv.FormatInt(n, 10)
	for at := len(text) - 3; at > 0 && text[at-1] != '-'; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// Counted formats an integer of any size with its noun.
func Counted(number any, noun string) string {
	n := reflect.ValueOf(number).Int()
	return Count(n) + " " + words.Plural(n, noun)
}
