package browser

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/expr-lang/expr/file"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/body"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/where"
)

// form holds the parameters of a list of messages: as text for the page, and compiled.
type form struct {
	Path                   string
	Q, Order, After, Kind  string
	Fields                 []field
	Columns                *where.Columns
	Topics                 []string // suggestions
	Wrong                  string   // the name of the invalid parameter
	Mistake                string
	Before, Marked, Behind string // the expression, split at the mistake
	Address                string // of this page, with relative times resolved

	values  url.Values // the parameters that are known and not empty, without the position in the list
	chosen  *selection.Selection
	groups  []string
	stuckAt int64  // ms
	behind  string // a group
	lag     int64  // of that group, once the form is prepared
	query   Query
}

// readForm parses a request.
func (s *Server) readForm(r *http.Request) *form {
	zone, _ := zoneOf(r)
	f := parseForm(r.URL.Path, r.URL.Query(), s.bodies, time.Now().In(zone))
	topics := slices.Sorted(maps.Keys(selection.QueuedTopics(s.dir)))
	f.Topics = topics[:min(len(topics), pageFiles)]
	return f
}

// parseForm sets Wrong if a parameter is invalid. A browser sends empty inputs too, so they choose nothing.
// Times are read and shown in the zone of now.
func parseForm(path string, given url.Values, bodies *body.Decoder, now time.Time) *form {
	f := &form{Path: path, values: url.Values{}, After: given.Get("after")}
	var spec selection.Spec
	fields, others := selectionFields(&spec, now), []string{"column", "q", "order", "whole"}
	if f.IsPending() {
		fields = slices.Insert(fields, 1, field{Name: "group", Label: "Group", Hint: "all", set: several(&f.groups, storedName)})
		fields = append(fields, field{Name: "stuck-at", Label: "Stuck at", Hint: "now", Rare: true, set: once(&f.stuckAt, timeParser(where.ParseTime, now))})
		others = []string{"column", "kind"}
	} else if strings.HasPrefix(path, "/messages") {
		fields = append(fields, field{Name: "behind", Label: "In the lag of", Hint: "a group", Rare: true, set: once(&f.behind, storedName)})
	}
	for _, name := range others {
		f.keep(name, given[name])
	}
	f.Q, f.Order, f.Kind = f.values.Get("q"), f.values.Get("order"), f.values.Get("kind")
	if text, ok := plainText(f.Q); !ok {
		spec.Where = f.Q
	} else {
		spec.Text = text
		if text == "" && f.Q != "" {
			f.check("search", errors.New("the text between the quotes is empty"))
		}
	}
	for _, in := range fields {
		for _, text := range f.keep(in.Name, given[in.Name]) {
			f.check(in.Name, in.set(text))
		}
	}
	if given.Has("keys-from") {
		f.check("keys-from", errors.New(`the server reads no files outside the store: paste the list into "Keys"`))
	}
	f.refuseUnknown(given)
	understood := map[string]string{}
	for name, ms := range map[string]int64{"since": spec.Since, "until": spec.Until, "stuck-at": f.stuckAt} {
		if ms != 0 {
			f.values.Set(name, timeField(ms)) // so that a shared address shows the same messages later
			understood[name] = timeInput(ms, now.Location())
		}
	}
	f.compile(spec, bodies)
	f.readPosition(given)
	f.show(fields, understood)
	return f
}

// IsPending reports whether the list is that of the unfinished messages.
func (f *form) IsPending() bool { return strings.HasPrefix(f.Path, "/pending") }

// keep records the values of a parameter that are not empty, and returns them.
func (f *form) keep(name string, texts []string) []string {
	for _, text := range texts {
		switch trimmed := strings.TrimSpace(text); {
		case trimmed == "":
		case name == "text": // it must match exactly
			f.values.Add(name, text)
		default:
			f.values.Add(name, trimmed)
		}
	}
	return f.values[name]
}

// positions are the parameters that choose a page of a list.
var positions = []string{"after", "resume", "found", "from"}

// refuseUnknown keeps a misspelt filter from choosing everything.
func (f *form) refuseUnknown(given url.Values) {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if strings.TrimSpace(given.Get(name)) != "" && !f.values.Has(name) && !slices.Contains(positions, name) {
			f.check(name, errors.New("this list has no such parameter: correct it, or leave it out"))
		}
	}
}

// refuseIgnored is for a download, where nobody would see that an empty or misspelt parameter has chosen everything.
func (f *form) refuseIgnored(given url.Values) {
	for name, texts := range given {
		if len(texts) != len(f.values[name]) {
			f.check(name, errors.New("the parameter is empty or unknown: correct it, or leave it out"))
		}
	}
}

func (f *form) compile(spec selection.Spec, bodies *body.Decoder) {
	if spec.Until > 0 && spec.Until < spec.Since {
		f.check("until", errors.New("the range ends before it begins; swap the two times"))
	}
	var err error
	f.chosen, err = spec.Compile(bodies)
	if e, ok := errors.AsType[*selection.Error](err); ok && e.Flag == "where" && spec.Where == f.Q {
		f.Wrong, f.Mistake = "q", e.Err.Error()
		f.locate(err)
	} else if ok {
		f.check(e.Flag, e.Err)
	}
	f.Columns, err = where.CompileColumns(f.values["column"], bodies)
	f.check("column", err)
	if f.Kind != "" && !slices.Contains(pending.Kinds(), f.Kind) {
		f.check("kind", fmt.Errorf("%q must be one of %s", f.Kind, strings.Join(pending.Kinds(), ", ")))
	}
}

func (f *form) readPosition(given url.Values) {
	f.query = Query{OldestFirst: f.Order == "oldest", Whole: f.values.Has("whole")}
	if f.Order != "" && f.Order != "oldest" && f.Order != "newest" {
		f.check("order", fmt.Errorf("%q must be newest or oldest", f.Order))
	}
	place := func(name, text string) *Place {
		if text == "" {
			return nil
		}
		at, err := ParsePlace(text)
		f.check(name, err)
		return &at
	}
	f.query.After, f.query.Resume = place("after", f.After), place("resume", given.Get("resume"))
	for _, text := range given["found"] {
		if at := place("found", text); at != nil {
			f.query.Found = append(f.query.Found, *at)
		}
	}
	f.Address = f.With("after", f.After)
}

// show makes an input for each value. A rare one that has a value is not hidden. understood replaces the values as typed.
func (f *form) show(fields []field, understood map[string]string) {
	for _, in := range fields {
		in.ID, in.Invalid = in.Name, in.Name == f.Wrong
		if !f.values.Has(in.Name) {
			f.Fields = append(f.Fields, in)
		}
		for i, text := range f.values[in.Name] {
			in.Value, in.Rare = cmp.Or(understood[in.Name], text), false
			if page.TakesName(in.Name) {
				in.Value = names.Show(text)
			}
			f.Fields = append(f.Fields, in)
			in.ID = in.Name + strconv.Itoa(i+2)
		}
	}
}

// view returns the page with this form. rest runs only if the form is valid.
func (f *form) view(title, doing string, rest func(context.Context, *Stream) error) *View {
	v := &View{Title: title, Doing: doing, Rest: rest, template: "filters", content: f, query: f.Q}
	if f.Wrong != "" {
		v.status, v.Rest = http.StatusBadRequest, nil
	}
	return v
}

// Has reports whether one of some parameters is set.
func (f *form) Has(parameters ...string) bool { return slices.ContainsFunc(parameters, f.values.Has) }

// Narrows reports whether the form leaves out any messages.
func (f *form) Narrows() bool {
	return len(f.chosen.Args()) > 0 || f.Has("group", "kind", "stuck-at", "behind")
}

// ColumnList returns the columns as one text, with some added.
func (f *form) ColumnList(more ...string) string {
	return strings.Join(slices.Concat(f.values["column"], more), ", ")
}

// Table returns the head of the list.
func (f *form) Table() table {
	t := table{Pending: f.IsPending(), Live: f.Path == "/live"}
	all := f.Columns.Names()
	for i, name := range all {
		t.Columns = append(t.Columns, named{Name: name, Link: f.With("column", strings.Join(slices.Concat(all[:i], all[i+1:]), ", "), "after", f.After)})
	}
	return t
}

// With returns the address of the list's first page, with some parameters changed.
func (f *form) With(namesAndValues ...any) string { return f.At(f.Path, namesAndValues...) }

// Download returns the address of the whole list in a format.
func (f *form) Download(suffix string) string { return f.At(f.Path + suffix) }

// At is like With for another path.
func (f *form) At(path string, namesAndValues ...any) string {
	return page.Changed(path, f.values, namesAndValues...)
}

// decided is like At, for a prepared form. The address names what the search box was taken for: a key, an id or text.
func (f *form) decided(path string, namesAndValues ...any) string {
	c, values := f.chosen, maps.Clone(f.values)
	values["id"] = c.IDs
	box := []any{"q", "", "order", "", "whole", "", "text", c.Text, "where", c.Where, "key", strings.Join(c.Keys, " ")}
	return page.Changed(path, values, append(box, namesAndValues...)...)
}

// resumeAt returns the address at which this page goes on after it was stopped at a place. The script adds the rows so far.
func (f *form) resumeAt(p *Place) string {
	if p == nil {
		return f.Address
	}
	return f.With("after", f.After, "resume", p)
}

// check records the first mistake.
func (f *form) check(name string, err error) {
	if err != nil && f.Wrong == "" {
		text, _, _ := strings.Cut(err.Error(), "\n") // further lines point at the place, for a terminal
		f.Wrong, f.Mistake = name, name+": "+text
	}
}

// locate splits the expression at the place of its mistake.
func (f *form) locate(err error) {
	if e, ok := errors.AsType[*file.Error](err); ok {
		text := []rune(f.Q + " ") // the space can mark the end
		from := max(0, min(e.From, len(text)-1))
		to := max(from+1, min(e.To, len(text)))
		f.Mistake, f.Before, f.Marked, f.Behind = e.Message, string(text[:from]), string(text[from:to]), string(text[to:])
	}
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
