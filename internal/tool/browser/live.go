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
	// liveRows limits the rows of one answer. A browser would fall behind a busy log, and show old messages as new.
	liveRows = 100
	// liveTime limits how long one answer reads a log that does not end.
	liveTime = time.Second
	// livePatience is the time for which invalid bytes may be a write in progress.
	livePatience = 100 * time.Millisecond
)

// live shows the last matches, or those after a place, and ends with the address of the next ones. The script asks for that
// address each second. An endless answer would hold one of the six connections that a browser opens to a server.
func (s *Server) live(r *http.Request) (*View, error) {
	f := s.readForm(r)
	return f.view("Live", "Reading the end of the log", func(ctx context.Context, out *Stream) (err error) {
		if err := s.prepare(ctx, f, out.Report); err != nil {
			return err
		}
		out.Show(s.Command("tail", "-f", ownFlag(f), s.listFlags(f)))
		l := &feed{dir: s.dir, out: out, form: f, rows: s.newRowMaker(ctx, f.Columns), after: f.After}
		defer l.rows.batches.Close()
		out.Write("rows", f.Table())
		if f.After == "" {
			err = l.begin(ctx)
		} else {
			l.follow(ctx)
		}
		out.Write("endrows", nil)
		if err == nil {
			out.Write("newer", f.decided("/live", "after", l.after))
		}
		return err
	}), nil
}

// feed writes the rows of a live page, the oldest first.
type feed struct {
	dir   *read.Dir
	out   *Stream
	form  *form
	rows  *rowMaker
	after string // the place up to which the log has been searched
}

// beforeAll is the value of "after" for a log without records.
const beforeAll = "0_0_0_0_"

// pass notes that the record at a physical offset has been searched.
func (l *feed) pass(offset int64) {
	l.after = Place{PhysicalOffset: offset, Item: math.MaxInt32}.String()
}

// begin writes the last matches.
func (l *feed) begin(ctx context.Context) error {
	var rows []row
	q := l.form.query
	q.OldestFirst, q.Rows, q.After, q.Resume = false, liveStart, &Place{PhysicalOffset: math.MaxInt64 - 1}, nil
	result, err := Search(ctx, l.dir, q, Sink[row]{
		Row: l.rows.row, Emit: func(r row) { rows = append(rows, r) }, Progress: func(Progress) {}, Report: l.report,
	})
	if err != nil {
		return err
	}
	for _, r := range slices.Backward(rows) {
		l.out.Write("row", r)
	}
	if rows == nil {
		l.note(named{Name: strings.Join(append([]string{"No earlier message matches"}, l.form.chosen.Explain(ctx, l.dir)...), "; ") + "."})
	}
	l.after = beforeAll
	if result.Bytes > 0 {
		l.pass(result.Last)
	}
	return nil
}

// follow writes the matches from the form's place to the end of the log.
func (l *feed) follow(ctx context.Context) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	q, began, waited := l.form.query, time.Now(), false
	q.OldestFirst, q.Filter = true, l.form.chosen.Bounded()
	o := read.TailOptions{From: max(0, q.After.PhysicalOffset), WholeBatches: true, Patience: 2, Wait: func(ctx context.Context) error {
		if waited {
			end()
		}
		waited = true
		wait.For(ctx, livePatience)
		return ctx.Err()
	}}
	var shown, leftOut, lastShown, lastLeftOut int64
	walker{l.dir, &q.Filter, l.report}.walk(ctx, l.dir.Tail(ctx, o, l.report), func(at Place, m *read.LogRecord) bool {
		switch {
		case !q.isAhead(at):
		case shown >= liveRows && at.PhysicalOffset != lastShown: // a batch stays whole
			leftOut, lastLeftOut = leftOut+1, at.PhysicalOffset
		default:
			shown, lastShown = shown+1, at.PhysicalOffset
			l.out.Write("row", l.rows.row(at, m))
		}
		return true
	}, func(at Place, _ *read.LogRecord) {
		l.pass(at.PhysicalOffset)
		if time.Since(began) > liveTime {
			end()
		}
	})
	if leftOut > 0 {
		link := l.form.decided("/messages", "order", "oldest", "from-offset", lastShown+1, "to-offset", lastLeftOut+1)
		l.note(named{"Too many to show here:", page.Counted(leftOut, "more message"), link})
	}
	if warnings := l.form.chosen.SkipWarnings(); warnings != nil {
		l.note(named{Name: strings.Join(warnings, "; ")})
	}
}

// report shows damage as a row, because the script takes only the rows from an answer.
func (l *feed) report(f finding.Finding) {
	known := len(l.out.damage.Findings)
	l.out.Report(f)
	if len(l.out.damage.Findings) > known {
		l.note(named{Name: fmt.Sprintf("This page may lack messages. %s, offset %d: %s: %s", f.File, f.Offset, f.Kind, names.ShowAll(f.Text))})
	}
}

// note writes a row with a text, and perhaps a link after it.
func (l *feed) note(n named) {
	l.out.Write("noterow", struct {
		named
		Span int
	}{n, tableWidth(len(l.form.Columns.Names()))})
}
