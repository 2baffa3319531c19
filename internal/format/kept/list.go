package kept

import (
	"cmp"
	"maps"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// List says which records exist before the log. It does not change once it is built.
type List struct {
	// Boundary is the physical offset at which the log starts. After a crash the log may start earlier, and its records then win.
	Boundary int64
	// Files are in the order of their physical offsets, which do not overlap.
	Files  []File
	Queues map[names.Queue]Queue

	places map[int64]int    // index in Files, by number
	rows   map[int64][]Span // the rows that runs name, by the number of their file, in order

	sharedSum atomic.Uint64 // 0 until it is needed
}

// Queue is what is kept of one queue.
type Queue struct {
	// First is the queue offset from which consumers read. The messages before it stay only for a service, such as an open job.
	First int64
	Runs  []Run // in order; at least one
}

// Span is a range of queue offsets or of rows, from From to before To.
type Span struct{ From, To int64 }

// Run is a range of queue offsets whose units lie side by side in one file.
type Run struct {
	Span
	File int64 // its number
	Row  int64 // of the first unit
}

// NewList returns the list of some files and runs. It leaves out the files without runs, and the queues without any.
func NewList(boundary int64, files []File, queues map[names.Queue]Queue) *List {
	l := &List{Boundary: boundary, Queues: queues, places: map[int64]int{}, rows: map[int64][]Span{}}
	maps.DeleteFunc(queues, func(_ names.Queue, q Queue) bool { return len(q.Runs) == 0 })
	for _, q := range queues {
		for _, r := range q.Runs {
			l.rows[r.File] = append(l.rows[r.File], Span{r.Row, r.Row + r.To - r.From})
		}
	}
	for _, f := range slices.SortedFunc(slices.Values(files), func(a, b File) int { return cmp.Compare(a.From, b.From) }) {
		if rows := l.rows[f.Number]; len(rows) > 0 {
			slices.SortFunc(rows, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
			l.places[f.Number] = len(l.Files)
			l.Files = append(l.Files, f)
		}
	}
	return l
}

// IsEmpty reports whether nothing is kept.
func (l *List) IsEmpty() bool { return len(l.Files) == 0 }

// Bytes returns the length of all files.
func (l *List) Bytes() (n int64) {
	for _, f := range l.Files {
		n += f.Size()
	}
	return n
}

// FileOf returns the file of a run.
func (l *List) FileOf(r Run) File { return l.Files[l.places[r.File]] }

// FileAt returns the file that may have the record at a physical offset.
func (l *List) FileAt(physical int64) (_ File, ok bool) {
	i := sort.Search(len(l.Files), func(i int) bool { return l.Files[i].To > physical })
	if i == len(l.Files) || physical < l.Files[i].From {
		return File{}, false
	}
	return l.Files[i], true
}

// Has reports whether the list has a file of another list. A number may be used again, so the checksum must be equal too.
func (l *List) Has(f File) bool {
	own, ok := l.FileAt(f.From)
	return ok && own.Number == f.Number && own.Sum == f.Sum && own.Size() == f.Size()
}

// Names reports whether a row of a file is live.
func (l *List) Names(f File, row int64) bool {
	rows := l.rows[f.Number]
	i := sort.Search(len(rows), func(i int) bool { return rows[i].To > row })
	return i < len(rows) && rows[i].From <= row
}

// SortedQueues returns the queues in the order in which files have them.
func (l *List) SortedQueues() []names.Queue {
	return slices.SortedFunc(maps.Keys(l.Queues), names.Queue.Compare)
}

// From returns the first run that has a queue offset or a later one, without its part before that offset.
func (q Queue) From(at int64) (_ Run, ok bool) {
	i := sort.Search(len(q.Runs), func(i int) bool { return q.Runs[i].To > at })
	if i == len(q.Runs) {
		return Run{}, false
	}
	return q.Runs[i].Within(Span{at, q.Runs[i].To}), true
}

// At is From, but only if the list names the queue offset itself.
func (q Queue) At(at int64) (_ Run, ok bool) {
	run, ok := q.From(at)
	return run, ok && run.From == at
}

// Lower returns the queue offset from which consumers read, if the queue's messages in the log begin at first.
func (q Queue) Lower(first int64) int64 {
	if q.First < q.End() {
		return min(first, q.First)
	}
	return first
}

// End returns the queue offset after the last kept message, or 0.
func (q Queue) End() int64 {
	if len(q.Runs) == 0 {
		return 0
	}
	return q.Runs[len(q.Runs)-1].To
}

// Within returns the part of a run that lies in a span. The two must overlap.
func (r Run) Within(s Span) Run {
	from := max(r.From, s.From)
	return Run{Span{from, min(r.To, s.To)}, r.File, r.Row + from - r.From}
}

// Has reports whether the message at a queue offset is kept.
func (q Queue) Has(at int64) bool {
	run, ok := q.From(at)
	return ok && run.From == at
}
