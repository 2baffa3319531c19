package browser

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// download is a list that is being sent as a file. It holds one message at a time.
type download struct {
	listing.Lister
	sheet   *listing.Sheet // nil for JSON lines
	lines   *json.Encoder
	batches *read.BatchFinder
	fail    context.CancelCauseFunc
}

// handleDownloads adds the addresses that send all rows of a list as JSON lines and as CSV.
func (s *Server) handleDownloads(list string, heads []string, write func(context.Context, *form, *download) error) {
	for suffix, kind := range map[string]string{".jsonl": "application/x-ndjson", ".csv": "text/csv; charset=utf-8"} {
		s.mux.HandleFunc("GET /"+list+suffix, func(w http.ResponseWriter, r *http.Request) {
			f := s.readForm(r)
			f.refuseIgnored(r.URL.Query())
			if f.Wrong != "" {
				s.answer(w, r, errorView(badRequest{f.Mistake}))
				return
			}
			w.Header().Set("Content-Type", kind)
			w.Header().Set("Content-Disposition", `attachment; filename="`+list+suffix+`"`)
			if r.Method == http.MethodHead {
				return
			}
			_ = http.NewResponseController(w).Flush() // the first match may take long
			ctx, fail := context.WithCancelCause(r.Context())
			defer fail(nil)
			out := bufio.NewWriterSize(w, 64<<10)
			d := &download{
				Dir: s.dir, Removals: s.removals(ctx), BodyForm: "decoded", Bodies: s.bodies.NewReader(), Columns: f.Columns,
				lines: json.NewEncoder(out), batches: s.dir.BatchFinder(), fail: fail,
			}
			defer d.batches.Close()
			d.lines.SetEscapeHTML(false)
			if suffix == ".csv" {
				d.sheet, _ = listing.NewSheet(out, slices.Concat(heads, f.Columns.Names())...) // Flush repeats the error
			}
			// The rows before a failure are sent too.
			if cmp.Or(write(ctx, f, d), context.Cause(ctx), out.Flush()) != nil {
				panic(http.ErrAbortHandler) // only a broken connection tells the client that the file is incomplete
			}
		})
	}
}

// report ends a download that could not read a file. It continues after damage, as the page does.
func (d *download) report(f finding.Finding) {
	if f.Kind == finding.Unreadable {
		d.fail(errors.New(f.Text))
	}
}

// sendMessages writes what "storectl cat" prints.
func (s *Server) sendMessages(ctx context.Context, f *form, d *download) error {
	err := s.prepare(ctx, f, d.report)
	if err != nil {
		return err
	}
	q := &f.query
	walker{s.dir, &q.Filter, d.report}.walk(ctx, q.everywhere(ctx, s.dir, d.report), func(_ Place, m *read.LogRecord) bool {
		if q.matches(m) {
			err = d.addMessage(m)
		}
		return err == nil
	}, nil)
	return err
}

func (d *download) addMessage(m *read.LogRecord) error {
	batch, err := d.batches.Of(m)
	switch {
	case err != nil:
		return err
	case d.sheet == nil:
		return d.lines.Encode(d.Row(m, batch))
	}
	if err := d.AddCells(d.sheet, m, batch); err != nil {
		return err
	}
	return d.sheet.EndRow()
}

// sendPending writes what "storectl pending" prints.
func (s *Server) sendPending(ctx context.Context, f *form, d *download) error {
	d.Removals = nil
	for it, err := range s.listPending(ctx, f, strings.Fields(f.Kind), d.report) {
		if err != nil {
			return err
		}
		if err := d.addPending(&it); err != nil {
			return err
		}
	}
	return nil
}

func (d *download) addPending(it *pending.Item) error {
	if d.sheet == nil {
		return d.lines.Encode(d.PendingRow(it))
	}
	if err := d.AddPendingCells(d.sheet, it); err != nil {
		return err
	}
	return d.sheet.EndRow()
}
