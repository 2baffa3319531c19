package browser

import (
	"cmp"
	"context"
	"html/template"
	"net/http"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/tool/page"
)

// progressPause limits how often progress is sent.
const progressPause = 250 * time.Millisecond

// maxFindings limits the damage that a page lists.
const maxFindings = 5

// View is a page.
type View struct {
	Title string
	// Rest, if not nil, writes the slow part of the page. Meanwhile, the user sees Doing and a button that ends ctx.
	Rest  func(ctx context.Context, out *Stream) error
	Doing string

	template string // of the part before Rest; may be empty
	content  any
	status   int       // default 200
	query    string    // the content of the search box
	commands []Command // that give the same result
	damage   damage    // met before Rest
}

// Stream writes the parts of a page.
type Stream struct {
	Zone *time.Location // in which the page shows times

	w      http.ResponseWriter
	pages  *template.Template
	cancel context.CancelCauseFunc
	sent   time.Time // of the last progress
	damage damage
}

// tab is an entry of the navigation. It also stands for the page Detail.
type tab struct{ Name, Path, Detail string }

// answer writes a page.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, v *View) {
	zone, unknownZone := zoneOf(r)
	pages, err := s.pagesIn(zone)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(cmp.Or(v.status, http.StatusOK))
	if r.Method == http.MethodHead {
		return
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	out := &Stream{Zone: zone, w: w, pages: pages, cancel: cancel, damage: v.damage}
	tabs := []tab{
		{"Overview", "/", ""},
		{"Messages", "/messages", "/record"},
		{"Live", "/live", ""},
		{"Topics", "/topics", ""},
		{"Groups", "/groups", "/group"},
		{"Pending", "/pending", ""},
		{"Records", "/records", ""},
		{"Queues", "/queues", "/queue"},
		{"Transactions", "/transactions", ""},
		{"Bytes", "/hex", ""},
	}
	out.Write("head", map[string]any{
		"Title": v.Title, "Store": s.name, "Query": v.query, "Path": r.URL.Path, "Tabs": tabs, "Zone": zone.String(), "UnknownZone": unknownZone,
	})
	out.Show(v.commands...)
	if v.template != "" {
		out.Write(v.template, v.content)
	}
	if v.Rest != nil {
		out.Write("busy", v.Doing)
		out.flush()
		err = v.Rest(ctx, out)
	}
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		out.Write("wrong", err.Error())
	}
	out.Write("foot", map[string]any{"Findings": out.damage.Findings, "More": out.damage.More, "Zone": zone.String()})
}

// Write renders a template. A failure ends the context of the page.
func (out *Stream) Write(name string, content any) {
	if err := page.Render(out.w, out.pages, name, content); err != nil {
		out.cancel(err)
	}
}

// Show writes the commands that give the result of the page.
func (out *Stream) Show(commands ...Command) { out.Write("commands", commands) }

// Report adds a finding to the notice at the top of the page.
func (out *Stream) Report(f finding.Finding) { out.damage.add(f) }

func (out *Stream) flush() {
	_ = http.NewResponseController(out.w).Flush() // a closed connection ends the request's context
}

// progress sends how many bytes are done, a remark, and the address at which a stopped page continues.
func (out *Stream) progress(done, total int64, remark, resume string) {
	if time.Since(out.sent) < progressPause {
		return
	}
	out.sent = time.Now()
	out.Write("progress", map[string]any{"Done": min(done, total), "Total": total, "Remark": remark, "Resume": resume})
	out.flush()
}

// damage holds the first findings that a page has met.
type damage struct {
	Findings []finding.Finding
	More     bool
}

func (d *damage) add(f finding.Finding) {
	same := func(o finding.Finding) bool { return o.Kind == f.Kind && o.File == f.File && o.Offset == f.Offset }
	switch {
	case f.Severity == finding.Info, slices.ContainsFunc(d.Findings, same):
	case len(d.Findings) == maxFindings:
		d.More = true
	default:
		d.Findings = append(d.Findings, f)
	}
}
