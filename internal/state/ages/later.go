package ages

import (
	"slices"
	"sort"
)

// Later finds the times that count for doubtful records, and remembers them. The zero value is ready for use.
type Later struct {
	spans []span // in the order of their positions, without overlap
}

// span says that the records between two positions were stored by a time.
type span struct{ from, to, time int64 }

// Log is what [Later] reads.
type Log interface {
	Bounds() (start, end int64)
	// Believed is [Clock.Next] for physical offsets. It takes a record that it cannot read for absent.
	Believed(c Clock, from, to int64) (at, time int64)
}

// StoredBy returns a believed time by which the record at a physical offset was stored.
func (l *Later) StoredBy(c Clock, log Log, at int64) int64 {
	start, end := log.Bounds()
	l.spans = slices.DeleteFunc(l.spans, func(s span) bool { return s.to < start || !c.Believes(s.time) })
	i := sort.Search(len(l.spans), func(i int) bool { return l.spans[i].to > at })
	if i < len(l.spans) {
		if l.spans[i].from <= at {
			return l.spans[i].time
		}
		end = l.spans[i].from
	}
	next, time := log.Believed(c, max(at+1, start), end)
	switch {
	case next < end:
		l.spans = slices.Insert(l.spans, i, span{at, next, time})
	case i < len(l.spans):
		l.spans[i].from = at
	default:
		l.spans = append(l.spans, span{at, max(at+1, end), c.now})
	}
	return l.spans[i].time
}
