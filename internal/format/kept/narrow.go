package kept

import (
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Live holds the queue offsets of a queue that must stay.
type Live struct {
	First int64  // see [Queue]
	Spans []Span // see [Merge]
}

// Merge sorts some spans, joins those that touch, and drops the empty ones.
func Merge(spans []Span) []Span {
	slices.SortFunc(spans, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	merged := spans[:0]
	for _, s := range spans {
		switch last := len(merged) - 1; {
		case s.From >= s.To:
		case last >= 0 && s.From <= merged[last].To:
			merged[last].To = max(merged[last].To, s.To)
		default:
			merged = append(merged, s)
		}
	}
	return merged
}

// Narrow returns the present list with only the live messages, and with the log's start as its boundary. So it also drops what
// a crash has left in both a file and the log.
func (s *Shelf) Narrow(live map[names.Queue]Live, logStart int64) (*List, error) {
	old, queues := s.List(), map[names.Queue]Queue{}
	var dead []Run
	for name, q := range old.Queues {
		end := q.End()
		if old.Boundary > logStart {
			inLog, err := s.Seek(name, logStart)
			if err != nil {
				return nil, err
			}
			end = min(end, inLog)
		}
		stay, gone := split(q.Runs, live[name].Spans, end)
		queues[name], dead = Queue{First: live[name].First, Runs: stay}, append(dead, gone...)
	}
	l := NewList(logStart, old.Files, queues)
	for i := range l.Files {
		l.Files[i].To = min(l.Files[i].To, logStart)
	}
	for _, run := range dead {
		if i, stays := l.places[run.File]; stays {
			l.Files[i].Dead += s.weigh(run)
		}
	}
	return l, nil
}

// Before returns the present list without the records that an interrupted pass has left in the log too.
func (s *Shelf) Before(logStart int64) (*List, error) {
	list, all := s.List(), map[names.Queue]Live{}
	if list.Boundary <= logStart {
		return list, nil
	}
	for name, q := range list.Queues {
		all[name] = Live{First: q.First, Spans: []Span{{To: q.End()}}}
	}
	return s.Narrow(all, logStart)
}

// split returns the parts of some runs that lie in some spans before a queue offset, and the other parts.
func split(runs []Run, spans []Span, end int64) (inside, outside []Run) {
	for _, run := range runs {
		for at := run.From; at < run.To; {
			for len(spans) > 0 && spans[0].To <= at {
				spans = spans[1:]
			}
			var part Run
			switch {
			case len(spans) == 0 || at >= end:
				part = run.Within(Span{at, run.To})
				outside = append(outside, part)
			case at < spans[0].From:
				part = run.Within(Span{at, spans[0].From})
				outside = append(outside, part)
			default:
				part = run.Within(Span{at, min(spans[0].To, end)})
				inside = append(inside, part)
			}
			at = part.To
		}
	}
	return inside, outside
}

// With returns a list in which a new file has taken the place of those that lie within it. live has First for the new queues.
func (l *List) With(f File, runs map[names.Queue][]Run, live map[names.Queue]Live) *List {
	queues := make(map[names.Queue]Queue, len(l.Queues))
	isReplaced := func(r Run) bool { return l.FileOf(r).From < f.To && f.From < l.FileOf(r).To }
	for name, q := range l.Queues {
		queues[name] = Queue{First: q.First, Runs: slices.DeleteFunc(slices.Clone(q.Runs), isReplaced)}
	}
	for name, added := range runs {
		q, known := queues[name]
		if !known {
			q.First = live[name].First
		}
		q.Runs = append(q.Runs, added...)
		slices.SortFunc(q.Runs, func(a, b Run) int { return cmp.Compare(a.From, b.From) })
		queues[name] = q
	}
	return NewList(l.Boundary, append(slices.Clone(l.Files), f), queues)
}

// Upto returns the list with another boundary.
func (l *List) Upto(boundary int64) *List { return NewList(boundary, l.Files, l.Queues) }
