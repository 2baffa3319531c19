package browser

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/expr-lang/expr/file"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/report/internal/page"
)

// form holds the parameters of a search as text.
type form struct {
	Q, Topic, Queue, Since, Until, Order, Whole, After string

	Topics             []string // suggestions
	Wrong              string   // the name of the invalid parameter
	Mistake            string
	Before, At, Behind string // the expression, split at the mistake
	Address            string // of this page, with relative times resolved
}

func readForm(v url.Values) *form {
	get := func(name string) string { return strings.TrimSpace(v.Get(name)) }
	return &form{
		Q: get("q"), Topic: get("topic"), Queue: get("queue"), Since: get("since"), Until: get("until"),
		Order: get("order"), Whole: get("whole"), After: get("after"),
	}
}

// With returns the address of the search's first page, with some parameters changed.
func (f *form) With(namesAndValues ...any) string {
	all := []any{"q", f.Q, "topic", f.Topic, "queue", f.Queue, "since", f.Since, "until", f.Until, "order", f.Order, "whole", f.Whole}
	return page.Link("/messages", slices.Concat(all, namesAndValues)...)
}

// after returns the address of the page that follows a place, or of the first page for nil.
func (f *form) after(p *Place) string {
	if p == nil {
		return f.With()
	}
	return f.With("after", p)
}

// check notes the first mistake.
func (f *form) check(name string, err error) {
	if err != nil && f.Wrong == "" {
		f.Wrong, f.Mistake = name, err.Error()
	}
}

// locate splits the expression at the place of its mistake.
func (f *form) locate(err error) {
	if e, ok := errors.AsType[*file.Error](err); ok {
		text := []rune(f.Q + " ") // the space can mark the end
		from := max(0, min(e.From, len(text)-1))
		to := max(from+1, min(e.To, len(text)))
		f.Mistake, f.Before, f.At, f.Behind = e.Message, string(text[:from]), string(text[from:to]), string(text[to:])
	}
}

// parse returns the search, and its expression if it has one. It sets Wrong if a parameter is invalid.
func (f *form) parse(bodies *body.Decoder, now time.Time) (Query, *where.Expr) {
	q := Query{Bodies: bodies, OldestFirst: f.Order == "oldest", Whole: f.Whole != ""}
	var expr *where.Expr
	if text, ok := plainText(f.Q); ok {
		q.Text = text
	} else {
		var err error
		expr, err = where.Compile(f.Q, bodies)
		f.check("q", err)
		f.locate(err)
		q.Match = expr.Match
	}
	q.Filter.Topic = names.Parse(f.Topic)
	if f.Queue != "" {
		id, err := strconv.ParseUint(f.Queue, 10, 31)
		if q.Filter.Queue = new(int32(id)); err != nil {
			f.check("queue", fmt.Errorf("queue: %q must be a number, 0 or more", f.Queue))
		}
	}
	q.Filter.Since, q.Filter.Until = f.resolve("since", &f.Since, now), f.resolve("until", &f.Until, now)
	if q.Filter.Until > 0 && q.Filter.Until < q.Filter.Since {
		f.check("until", errors.New("until: the range ends before it begins; swap the two times"))
	}
	if f.Order != "" && f.Order != "oldest" && f.Order != "newest" {
		f.check("order", fmt.Errorf("order: %q must be newest or oldest", f.Order))
	}
	if f.After != "" {
		at, err := ParsePlace(f.After)
		f.check("after", err)
		q.After = &at
	}
	f.Address = f.after(q.After)
	return q, expr
}

// resolve parses a time and makes its text absolute, so that a shared address shows the same messages later.
func (f *form) resolve(name string, text *string, now time.Time) int64 {
	if *text == "" || *text == "0" {
		return 0
	}
	parse := where.ParseTime
	if name == "until" {
		parse = where.ParseUntil
	}
	t, err := parse(*text, now.UTC())
	if err == nil && (t.UTC().Year() < 2000 || t.UTC().Year() > 9999) {
		err = fmt.Errorf("%q must be in the years 2000 to 9999", *text)
	}
	if err != nil {
		f.check(name, fmt.Errorf("%s: %w", name, err))
		return 0
	}
	*text = timeField(t.UnixMilli())
	return t.UnixMilli()
}

var (
	operator = regexp.MustCompile(`[<>]|==|!=|\s=|=["']|&&|\|\||\w\(|^!|^(not )?(body|properties)[.\[]|` +
		`\s(contains|startsWith|endsWith|matches)\s+["']|\sin\s+(\[|\d+\.\.|keys|body|properties)`)
	// Markup, a JSON object and base64 have such characters too, but are never expressions.
	neverExpression = regexp.MustCompile(`^[<{]|^[\w+/-]+=+$`)
)

// plainText returns the key, id or text in the search box. It returns false for an expression.
func plainText(q string) (string, bool) {
	if text, err := strconv.Unquote(q); err == nil {
		return text, true
	}
	return q, !operator.MatchString(q) || neverExpression.MatchString(q)
}

// keyLink returns the address of the search for a key, which may look like an expression.
func keyLink(key string) string {
	if text, ok := plainText(key); !ok || text != key || names.EscapeControls(key) != key {
		key = strconv.Quote(key)
	}
	return page.Link("/messages", "q", key)
}
