package browser

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/page"
)

const (
	liveStart = 10 // earlier matches, as in "storectl tail"
	livePoll  = 200 * time.Millisecond
	// liveRate limits the rows per second. A browser would fall behind a busy log, and show old messages as new.
	liveRate = 100
)

// live shows the last matches, and then new ones until the connection closes.
func (s *Server) live(r *http.Request) (*View, error) {
	f := s.readForm(r)
	return f.view("Live", "Following the log", func(ctx context.Context, out *Stream) error {
		if err := s.prepare(ctx, f, out.damage.add); err != nil {
			return err
		}
		out.Show(s.Command("tail", "-f", s.listFlags(f)))
		l := &feed{out: out, form: f, rows: s.newRowMaker(ctx, f.Columns)}
		defer l.rows.batches.Close()
		out.Write("rows", f.Table())
		defer out.Write("endrows", nil)
		return l.run(ctx, s.dir)
	}), nil
}

// feed writes the rows of a live page, the oldest first.
type feed struct {
	out            *Stream
	form           *form
	rows           *rowMaker
	last           Place     // of the last row
	second         time.Time // when the counts began
	shown, leftOut int64
	warned         int // warnings of the expression
}

func (l *feed) run(ctx context.Context, d *read.Dir) (err error) {
	q := l.form.query
	if q.After == nil {
		if q.After, err = l.begin(ctx, d, q); err != nil {
			return err
		}
	}
	o := read.TailOptions{WholeBatches: true, Wait: func(ctx context.Context) error {
		l.endSecond()
		l.out.flush()
		l.rows.batches.Close() // retention may delete its segment
		l.rows.batches = d.BatchFinder()
		wait.For(ctx, livePoll)
		return ctx.Err()
	}}
	q.OldestFirst, q.Filter = true, l.form.chosen.Bounded()
	if q.After != nil {
		o.From = max(0, q.After.PhysicalOffset)
	}
	walker{d, &q.Filter, l.report}.walk(ctx, d.Tail(ctx, o, l.report), func(at Place, m *read.LogRecord) bool {
		l.endSecond()
		switch {
		case !q.isAhead(at):
		case l.shown == liveRate:
			l.leftOut++
		default:
			l.shown++
			l.write(l.rows.row(at, m))
		}
		return true
	}, nil)
	return ctx.Err()
}

// begin writes the last matches. It returns the place up to which the log has been searched.
func (l *feed) begin(ctx context.Context, d *read.Dir, q Query) (*Place, error) {
	var rows []row
	q.OldestFirst, q.Rows, q.After = false, liveStart, &Place{PhysicalOffset: math.MaxInt64 - 1}
	result, err := Search(ctx, d, q, Sink[row]{
		Row: l.rows.row, Emit: func(r row) { rows = append(rows, r) }, Progress: func(Progress) {}, Report: l.report,
	})
	if err != nil {
		return nil, err
	}
	for _, r := range slices.Backward(rows) {
		l.write(r)
	}
	if rows == nil {
		l.note(strings.Join(append([]string{"Nothing has matched so far"}, l.form.chosen.Explain(ctx, d)...), "; ")+".", "")
	}
	l.out.flush()
	if result.Bytes == 0 {
		return nil, nil
	}
	return &Place{PhysicalOffset: result.Last, Item: math.MaxInt32}, nil
}

func (l *feed) write(r row) {
	l.last, r.Resume = r.Place, l.form.after(&r.Place)
	l.out.Write("row", r)
}

// endSecond says what has been left out, once a second is over.
func (l *feed) endSecond() {
	if time.Since(l.second) < time.Second {
		return
	}
	if l.leftOut > 0 {
		l.note("Too fast to show: "+page.Count(l.leftOut)+" more.", l.form.At("/messages", "order", "oldest", "after", l.last))
	}
	if warnings := l.form.chosen.SkipWarnings(); len(warnings) > l.warned {
		l.warned = len(warnings)
		l.note(strings.Join(warnings, "; "), "")
	}
	l.second, l.shown, l.leftOut = time.Now(), 0, 0
	l.out.flush()
}

// report shows damage at once, because the page has no end.
func (l *feed) report(f finding.Finding) {
	known := len(l.out.damage.Findings)
	l.out.damage.add(f)
	if len(l.out.damage.Findings) > known {
		l.note(fmt.Sprintf("This page may lack messages. %s, offset %d: %s: %s", f.File, f.Offset, f.Kind, names.ShowAll(f.Text)), "")
	}
}

func (l *feed) note(text, link string) {
	l.out.Write("noterow", map[string]any{"Text": text, "Link": link, "Span": tableWidth(len(l.form.Columns.Names()))})
}
