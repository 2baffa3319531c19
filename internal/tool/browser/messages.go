package browser

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/words"
	"github.com/rocketstore/rocketstore/internal/tool/page"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
)

// messages searches the store.
func (s *Server) messages(r *http.Request) (*View, error) {
	f := s.readForm(r)
	return f.view("Messages", "Searching", func(ctx context.Context, out *Stream) error {
		if err := s.prepare(ctx, f, out.damage.add); err != nil {
			return err
		}
		if f.query.Lookup != nil {
			out.Show(s.Command("get", s.listFlags(f)))
		} else {
			out.Show(s.Command("cat", ownFlag(f), options("--behind", names.Show(f.behind)), s.listFlags(f)))
		}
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
	q := &f.query
	if !f.Has("text") {
		if f.chosen, err = q.lookUp(ctx, s.dir, f.chosen.Spec).Compile(s.bodies); err != nil {
			return err
		}
	}
	if q.Lookup != nil && (f.behind != "" || s.hitsRemoved(ctx, q)) {
		q.Lookup = nil // only "storectl cat" lists those, and it reads the log
	}
	f.chosen.Bind(s.dir, report)
	if f.behind == "" {
		q.use(f.chosen)
		return nil
	}
	f.lag, err = f.chosen.KeepBehind(ctx, s.dir, f.behind, report)
	q.use(f.chosen)
	q.Topics = nil // a retry lies in another topic
	return err
}

// hitsRemoved reports whether a lookup finds a removed message.
func (s *Server) hitsRemoved(ctx context.Context, q *Query) bool {
	removals := s.removals(ctx)
	for r, err := range q.inLog(ctx, s.dir, q.Range, finding.Ignore) {
		if _, removed := removals.RemovalOf(&r.Record); removed && err == nil {
			return true
		}
	}
	return false
}

// outcome is what a page shows once its search has ended.
type outcome struct {
	*Result
	Form     *form
	Chart    *chart
	Fields   []string // further columns
	Warnings []string
	Reasons  []string // for an empty answer
	Waiting  []named  // the matches that have not reached their topic
}

// Resumed reports whether the page has been stopped and continued.
func (o outcome) Resumed() bool { return o.Form.query.Resume != nil }

// Lag returns the lag of the chosen group if the whole list is shorter, or else 0.
func (o outcome) Lag() int64 {
	f := o.Form
	placesAlone := selection.Spec{Topics: f.chosen.Topics, Queues: f.chosen.Queues}
	isWhole := f.After == "" && !o.Partial && slices.Equal(placesAlone.Args(), f.chosen.Args())
	if isWhole && o.Matches < f.lag {
		return f.lag
	}
	return 0
}

// explain adds what only the first page shows.
func (s *Server) explain(ctx context.Context, o *outcome) {
	chosen := o.Form.chosen
	switch {
	case o.Matches > 0:
		o.Chart = newChart(o.Result, o.Form)
		o.Warnings = append(o.Warnings, chosen.UnknownTopics(ctx, s.dir)...)
	case slices.ContainsFunc(chosen.Topics, names.Added):
		o.Reasons = []string{"this topic holds the store's own bookkeeping, which the page Records lists"}
	default:
		o.Reasons = chosen.Explain(ctx, s.dir)
	}
	searchedAll := !o.Partial && o.SkippedByTime == 0
	mayReadAll := o.Matches == 0 || searchedAll
	if mayReadAll && o.Form.behind == "" && chosen.Elsewhere(ctx, s.dir) != nil {
		o.Waiting = s.countWaiting(ctx, o.Form)
	}
}

// countWaiting counts the matches that have not reached their topic, with the query of their links.
func (s *Server) countWaiting(ctx context.Context, f *form) (list []named) {
	kinds := []string{pending.Timer, pending.Delay, pending.Transaction}
	nouns := []string{"timer", "delayed message", "uncommitted message"}
	counts := map[string]int64{}
	for it, err := range s.listPending(ctx, f, kinds, finding.Ignore) {
		if err != nil { // the search has reported it, and the page behind a link ends there too
			break
		}
		counts[it.Kind]++
	}
	for i, kind := range kinds {
		if n := counts[kind]; n > 0 {
			list = append(list, named{Value: page.Counted(n, nouns[i]), Link: f.decided("/pending", "kind", kind)})
		}
	}
	return list
}

// writeRows runs a search, and writes its rows and its progress.
func (s *Server) writeRows(ctx context.Context, out *Stream, f *form, rows *rowMaker) (*Result, error) {
	out.Write("rows", f.Table())
	defer out.Write("endrows", nil)
	return Search(ctx, s.dir, f.query, Sink[row]{
		Row: rows.row, Report: out.damage.add,
		Emit: func(r row) {
			r.Resume = f.resumeAt(&r.Place)
			out.Write("row", r)
			out.flush()
		},
		Progress: func(p Progress) { out.progress(p.Done, p.Total, page.Count(p.Matches)+" found", f.resumeAt(p.Resume)) },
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
	Bars           []bar
	Units          int
	Peak, From, To int64
	Each, Wider    string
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
	before := make([]int64, max(0, minBars-len(h.Counts))/2)
	after, since, until := before, max(f.chosen.Since, earliest), cmp.Or(f.chosen.Until, maxTime)
	if f.chosen.Since != 0 { // no bar may lead out of the range
		before = nil
	}
	if f.chosen.Until != 0 {
		after = nil
	}
	h.Start, h.Counts = h.Start-int64(len(before))*h.Width, slices.Concat(before, h.Counts, after)
	c := &chart{Histogram: &h, Units: 10 * len(h.Counts), Peak: slices.Max(h.Counts), Each: words.Period(h.Width), From: max(h.Start, f.chosen.Since), To: min(h.End(), until)}
	length := h.End() - h.Start
	c.Wider = f.With("since", timeField(max(h.Start-length, earliest)), "until", timeField(h.End()+length))
	for i, n := range h.Counts {
		from := h.Start + int64(i)*h.Width
		b := bar{X: 10 * i, Y: 100, From: max(from, f.chosen.Since), Count: n, Since: timeField(max(from, since)), Until: timeField(min(from+h.Width-1, until))}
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
