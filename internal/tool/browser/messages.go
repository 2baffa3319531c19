package browser

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/tool/page"
)

// messages searches the store.
func (s *Server) messages(r *http.Request) (*View, error) {
	f := s.readForm(r)
	return f.view("Messages", "Searching", func(ctx context.Context, out *Stream) error {
		if err := s.prepare(ctx, f, out.damage.add); err != nil {
			return err
		}
		verb := "cat"
		if f.query.Lookup != nil {
			verb = "get"
		}
		out.Show(s.Command(verb, s.listFlags(f)))
		rows := s.newRowMaker(ctx, f.Columns)
		defer rows.batches.Close()
		result, err := s.writeRows(ctx, out, f, rows)
		if err != nil {
			return err
		}
		end := outcome{Result: result, Form: f, Fields: rows.fields, Warnings: s.warnings(f)}
		if f.After == "" {
			s.explain(ctx, &end)
		}
		out.Write("outcome", end)
		return nil
	}), nil
}

// prepare completes the query of a valid form. It decides whether the search box holds a key, an id or text.
func (s *Server) prepare(ctx context.Context, f *form, report func(finding.Finding)) (err error) {
	f.query.use(f.chosen)
	if !f.Has("text") {
		if f.chosen, err = f.query.lookUp(ctx, s.dir, f.chosen.Spec).Compile(s.bodies); err != nil {
			return err
		}
	}
	f.chosen.Bind(s.dir, report)
	f.query.use(f.chosen)
	return nil
}

// outcome is what a page shows once its search has ended.
type outcome struct {
	*Result
	Form     *form
	Chart    *chart
	Fields   []string // further columns
	Warnings []string
	Reasons  []string // for an empty answer
	Waiting  []string // about matches that have not reached their topic
}

// explain adds what only the first page shows.
func (s *Server) explain(ctx context.Context, o *outcome) {
	chosen := o.Form.chosen
	if o.Matches == 0 {
		o.Reasons = chosen.Explain(ctx, s.dir)
	} else {
		o.Chart = newChart(o.Result, o.Form)
		o.Warnings = append(o.Warnings, chosen.UnknownTopics(ctx, s.dir)...)
	}
	searchedAll := !o.Partial && o.SkippedByTime == 0
	if o.Matches == 0 || searchedAll { // Elsewhere may read the whole log
		o.Waiting = chosen.Elsewhere(ctx, s.dir)
	}
}

// manyHits is the number of matches above which a download reads the log, because a lookup holds all their offsets in memory.
const manyHits = 1000

// Download returns the address of all matches in a format.
func (o outcome) Download(suffix string) string {
	if keys := o.Form.chosen.Keys; o.Indexed && o.Matches > manyHits && len(keys) == 1 {
		return o.Form.At(o.Form.Path+suffix, "q", "", "key", keys[0])
	}
	return o.Form.Download(suffix)
}

// PendingLink returns the address of the unfinished messages that match the search.
func (o outcome) PendingLink() string {
	c := o.Form.chosen
	return o.Form.At("/pending", "q", "", "order", "", "whole", "", "text", c.Text, "where", c.Where, "key", strings.Join(c.Keys, " "))
}

// writeRows runs a search, and writes its rows and its progress.
func (s *Server) writeRows(ctx context.Context, out *Stream, f *form, rows *rowMaker) (*Result, error) {
	out.Write("rows", f.Table())
	defer out.Write("endrows", nil)
	return Search(ctx, s.dir, f.query, Sink[row]{
		Row: rows.row, Report: out.damage.add,
		Emit: func(r row) {
			r.Resume = f.after(&r.Place)
			out.Write("row", r)
			out.flush()
		},
		Progress: func(p Progress) { out.progress(p.Done, p.Total, page.Count(p.Matches)+" found", f.after(p.Resume)) },
	})
}

// warnings names doubtful values, skipped messages, and archives that cannot be read.
func (s *Server) warnings(f *form) []string {
	chosen := f.chosen
	warnings := slices.Concat(chosen.Warnings, f.Columns.Warnings(), chosen.SkipWarnings())
	set := s.dir.Archives()
	defer set.Close()
	for _, p := range set.Unread {
		holds := func(topic string) bool { return p.Holds(topic, nil) }
		isChosen := len(chosen.Topics) == 0 || slices.ContainsFunc(chosen.Topics, holds)
		if p.Served && isChosen {
			warnings = append(warnings, p.Text)
		}
	}
	return warnings
}

// chart is a histogram, ready to draw. Each bar is 10 units wide and up to 100 high.
type chart struct {
	*Histogram
	Bars        []bar
	Units       int
	Peak        int64
	Each, Wider string
}

// bar is one bar of a chart.
type bar struct {
	X, Y               int
	Since, Until, Link string
	From, Count        int64
	Unread             bool
}

// minBars keeps the bars of a short range narrow.
const minBars = 24

func newChart(r *Result, f *form) *chart {
	h := r.Times
	if len(h.Counts) == 0 {
		return nil
	}
	pad := make([]int64, max(0, minBars-len(h.Counts))/2)
	h.Start, h.Counts = h.Start-int64(len(pad))*h.Width, slices.Concat(pad, h.Counts, pad)
	c := &chart{Histogram: &h, Units: 10 * len(h.Counts), Peak: slices.Max(h.Counts), Each: period(h.Width)}
	length := h.End() - h.Start
	c.Wider = f.With("since", timeField(max(h.Start-length, earliest)), "until", timeField(h.End()+length))
	for i, n := range h.Counts {
		from := h.Start + int64(i)*h.Width
		b := bar{X: 10 * i, Y: 100, From: from, Count: n, Since: timeField(from), Until: timeField(from + h.Width - 1)}
		b.Link = f.With("since", b.Since, "until", b.Until)
		if n > 0 {
			b.Y -= max(3, int(100*n/c.Peak))
		}
		b.Unread = r.Partial && from < r.CountedTo
		if f.Order == "oldest" {
			b.Unread = r.Partial && from+h.Width > r.CountedTo
		}
		c.Bars = append(c.Bars, b)
	}
	return c
}

// earliest is the first time that a search accepts: the year 2000, in ms.
const earliest = 946684800000
