package browser

import (
	"context"
	"iter"
	"net/http"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
)

// pendingPage is the content of the page of unfinished messages, apart from its rows.
type pendingPage struct {
	Form                             *form
	Kinds, Fields, Warnings, Reasons []string
	Counts                           map[string]int64 // by kind; "" counts all
	From, Shown, Next                int64
}

// pending lists the unfinished messages in log order.
func (s *Server) pending(r *http.Request) (*View, error) {
	from, err := Number(r, "from", 63)
	f := s.readForm(r)
	if from > 0 {
		f.Address = f.With("from", from)
	}
	return f.view("Pending", "Looking for unfinished messages", func(ctx context.Context, out *Stream) error {
		args := options("--kind", f.Kind, "--stuck-at", timeField(f.stuckAt))
		for _, group := range f.groups {
			args = append(args, "--group", names.Show(group))
		}
		out.Show(s.Command("pending", args, s.listFlags(f)))
		p := &pendingPage{Form: f, From: from, Kinds: pending.Kinds(), Counts: map[string]int64{}}
		if err := s.writePending(ctx, out, p); err != nil {
			return err
		}
		p.Warnings = s.warnings(f)
		if p.Counts[""] == 0 && f.Narrows() {
			p.Reasons = f.chosen.Explain(ctx, s.dir)
		}
		out.Write("endpending", p)
		return nil
	}), err
}

// listPending yields the unfinished messages that a form chooses, of some kinds or of all.
func (s *Server) listPending(ctx context.Context, f *form, kinds []string, report func(finding.Finding)) iter.Seq2[pending.Item, error] {
	f.chosen.Bind(s.dir, report)
	q := pending.Query{Filter: f.chosen.Filter, Range: f.chosen.Range, Groups: f.groups, Kinds: kinds, StuckAt: f.stuckAt, Losses: true}
	return pending.List(ctx, s.dir, q, report)
}

// writePending writes the rows of one page, and counts all.
func (s *Server) writePending(ctx context.Context, out *Stream, p *pendingPage) error {
	f := p.Form
	rows := s.newRowMaker(ctx, f.Columns)
	defer rows.batches.Close()
	out.Write("rows", f.Table())
	defer out.Write("endrows", nil)
	for item, err := range s.listPending(ctx, f, nil, out.damage.add) {
		if err != nil {
			return err
		}
		p.Counts[""]++
		p.Counts[item.Kind]++
		switch {
		case f.Kind != "" && f.Kind != item.Kind, p.Counts[f.Kind] <= p.From:
		case p.Shown == pageRows:
			p.Next = p.From + pageRows
		default:
			p.Shown++
			shown := item
			r := rows.row(s.placeOf(&shown.Record), new(listing.AsSent(&shown)))
			r.Pending, p.Fields = &shown, rows.fields
			out.Write("row", r)
			out.flush()
		}
	}
	return nil
}

// placeOf returns the place of a message, or that of its batch if the batch cannot be read again.
func (s *Server) placeOf(m *read.LogRecord) Place {
	var at Place
	at.moveTo(m)
	if m.InBatch {
		if batch, ok, _ := s.dir.RecordAt(m.PhysicalOffset, finding.Ignore); ok {
			at.Item = int(m.QueueOffset-batch.QueueOffset) + 1
		}
	}
	return at
}
