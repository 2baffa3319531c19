package browser

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/message"
)

// records is a walk over a store.
type records = iter.Seq2[read.LogRecord, error]

// Query describes one page of a search.
type Query struct {
	Filter find.Filter
	Topics []string // those that Filter allows, if known; other archives are not read
	Range  read.LogRange
	// Match, if not nil, must accept the message too. It is called once for each, so it can count those that it skips.
	Match func(*commitlog.Record) bool
	// Lookup, if not nil, finds the records through the index.
	Lookup      *find.Filter
	OldestFirst bool
	// After is where the previous page ended. Only the first page counts the matches.
	After *Place
	// Resume, if not nil, continues a page that was stopped there. Found holds the rows that the page had by then.
	Resume *Place
	Found  []Place
	// Whole reads every segment.
	Whole bool
	// Rows is the size of a page. Default 50.
	Rows int
	// Budget is the number of bytes after which a full page starts no further span just to count. Default 512 MiB.
	Budget int64
}

// use makes q find the messages of a selection.
func (q *Query) use(s *selection.Selection) {
	q.Filter, q.Topics, q.Range = s.Filter, s.Topics, s.Range
	if q.Lookup != nil {
		q.Filter = s.Bounded()
	}
	q.Match, q.Filter.Where = q.Filter.Where, nil
}

// lookUp tries the text of a selection as an id and as a key. If the index has it, q uses the index, and the result names that
// id or key instead of the text. The other filters have no part in this decision, so that adding one never widens a search.
func (q *Query) lookUp(ctx context.Context, d *read.Dir, spec selection.Spec) selection.Spec {
	if spec.Text == "" || q.Whole {
		return spec
	}
	filters := []find.Filter{{ID: spec.Text}, {Key: spec.Text}}
	if _, _, err := message.ParseOffsetID(spec.Text); err != nil {
		filters = filters[1:]
	}
	for _, f := range filters {
		for r, err := range find.InLog(ctx, d, f, find.Options{IndexOnly: true}, finding.Ignore) {
			switch {
			case err != nil:
				return spec // the scan needs no index
			case names.Added(string(r.Topic)):
				continue
			case f.Key != "":
				requireToo(&spec.Keys, &spec.Where, f.Key, "%[1]q in keys || id == %[1]q")
			case find.Match(d, &f, &r):
				requireToo(&spec.IDs, &spec.Where, f.ID, "id == %[1]q || msgId == upper(%[1]q)")
			default: // Find has translated an id from before a conversion
				requireToo(&spec.IDs, &spec.Where, r.ID(), "msgId == %q")
			}
			q.Lookup, spec.Text = &f, ""
			return spec
		}
	}
	return spec
}

// requireToo requires a value. It would widen a list of other values, so it then becomes a condition of the expression.
func requireToo(list *[]string, where *string, value, condition string) {
	switch {
	case len(*list) == 0, slices.Contains(*list, value):
		*list = []string{value}
	case *where == "":
		*where = fmt.Sprintf(condition, value)
	default:
		*where = "(" + *where + ") && (" + fmt.Sprintf(condition, value) + ")"
	}
}

// inLog yields the records of the log that may match. Those from the index can lie outside the range.
func (q *Query) inLog(ctx context.Context, d *read.Dir, in read.LogRange, report func(finding.Finding)) records {
	if q.Lookup != nil {
		return find.InLog(ctx, d, *q.Lookup, find.Options{IndexOnly: true}, report)
	}
	return d.Log(ctx, in, report)
}

// everywhere yields the records that may match, with those of the archives, in the order of "storectl cat".
func (q *Query) everywhere(ctx context.Context, d *read.Dir, report func(finding.Finding)) records {
	return find.WithArchived(ctx, d, q.inLog(ctx, d, q.Range, report), find.ArchiveOptions{Filter: q.Filter, Range: q.Range}, report)
}

func (q *Query) matches(m *read.LogRecord) bool { return q.Match == nil || q.Match(&m.Record) }

// isAhead reports whether a place belongs to this page or a later one.
func (q *Query) isAhead(at Place) bool { return q.After == nil || q.order(at, *q.After) > 0 }

// order compares two places in the order of the search.
func (q *Query) order(a, b Place) int {
	if q.OldestFirst {
		return a.compare(b)
	}
	return b.compare(a)
}

// walker takes the messages that pass a filter out of records.
type walker struct {
	dir    *read.Dir
	filter *find.Filter
	report func(finding.Finding)
}

// walk visits messages until visit returns false. The store's own bookkeeping has none. It calls passed, if not nil, after each record.
func (w walker) walk(ctx context.Context, from records, visit func(Place, *read.LogRecord) bool, passed func(Place, *read.LogRecord)) {
	var r read.LogRecord // outside the loop, so that it is allocated once
	var at Place
	var err error
	for r, err = range from {
		at.moveTo(&r)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			w.report(unreadable(err))
			continue
		case names.Added(string(r.Topic)):
		case r.SysFlag.Has(message.FlagInnerBatch):
			inner := find.Messages(w.dir, w.filter, &r)
			for i := range inner {
				if inner[i].InBatch {
					at.Item = int(inner[i].QueueOffset-r.QueueOffset) + 1
				}
				if ctx.Err() != nil || !visit(at, &inner[i]) {
					return
				}
			}
		case find.Match(w.dir, w.filter, &r) && !visit(at, &r):
			return
		}
		if passed != nil {
			passed(at, &r)
		}
	}
}

func unreadable(err error) finding.Finding {
	return finding.Finding{Kind: finding.Unreadable, Severity: finding.Error, Text: err.Error()}
}
