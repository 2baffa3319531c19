package browser

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

const progressEvery = 1 << 20 // bytes of records

// Sink receives what a search finds. All fields are required.
type Sink[T any] struct {
	// Row copies what the page shows of a message, which is valid only during the call.
	Row func(Place, *read.LogRecord) T
	// Emit receives the rows in the order of the search.
	Emit     func(T)
	Progress func(Progress)
	// Report receives damage and read errors, possibly more than once.
	Report func(finding.Finding)
}

// Progress is the state of a running search.
type Progress struct {
	Done, Total int64 // bytes of segments
	Matches     int64
	// Resume is the place after which the first row lies that was not emitted.
	Resume *Place
}

// Result sums up a search.
type Result struct {
	Rows          int
	Matches       int64
	Archived      int64  // the matches that are not in the log
	Last          int64  // the highest physical offset of a record that was read
	Bytes         int64  // of the records that were read
	Next          *Place // the After of the next page, or nil
	Indexed       bool   // the matches come from the index
	SkippedByTime int    // segments
	// Partial is true if Matches and Times cover the log only as far as the time CountedTo.
	Partial   bool
	CountedTo int64
	Times     Histogram
}

// run is the state of one search.
type run[T any] struct {
	Query
	walker
	sink     Sink[T]
	out      Result
	progress Progress
	counts   bool // it is the first page
}

// Search searches until the page is complete or ctx ends.
//
// A search keeps nothing between pages: a page continues after the [Place] of a message. It needs memory for one record,
// the rows of one page and a list of the segments. The log can only be read forwards. To list the newest messages first,
// a search takes the segments in reverse, remembers the last matches of each, and reads those again.
func Search[T any](ctx context.Context, d *read.Dir, q Query, sink Sink[T]) (*Result, error) {
	q.Rows, q.Budget = cmp.Or(q.Rows, 50), cmp.Or(q.Budget, 512<<20)
	s := &run[T]{Query: q, walker: walker{d, &q.Filter, sink.Report}, sink: sink, progress: Progress{Resume: q.After}, counts: q.After == nil}
	if f, missing := d.MissingLog(ctx); missing {
		s.report(f)
	}
	if q.Resume != nil {
		s.repeat(ctx)
	}
	if q.OldestFirst {
		s.readArchives(ctx)
	}
	if s.out.Indexed = q.Lookup != nil; s.out.Indexed {
		s.read(ctx, q.Range)
	} else if err := s.scan(ctx); err != nil {
		return nil, err
	}
	if !q.OldestFirst {
		s.readArchives(ctx)
	}
	s.out.Times.cover(q.Filter.Since)
	s.out.Times.cover(q.Filter.Until)
	if s.hasMore() {
		s.out.Next = s.progress.Resume
	}
	return &s.out, ctx.Err()
}

// repeat emits and counts the rows of a stopped page again, and moves the search to where that was stopped.
func (s *run[T]) repeat(ctx context.Context) {
	for _, at := range s.Found[:min(len(s.Found), s.Rows)] {
		if m := s.reread(ctx, at); m != nil && find.Match(s.dir, s.filter, m) && s.matches(m) {
			s.count(m)
			s.emit(at, s.sink.Row(at, m))
		}
	}
	s.After, s.progress.Resume = s.Resume, s.Resume
}

// reread returns the message at a place, or nil.
func (s *run[T]) reread(ctx context.Context, at Place) *read.LogRecord {
	m, err := at.read(ctx, s.dir)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		s.report(unreadable(err))
		return nil
	}
	return m
}

func (s *run[T]) count(m *read.LogRecord) {
	if m.Archive != "" {
		s.out.Archived++
	}
	s.out.Matches++
	s.out.Times.add(m.StoreTimestamp)
}

func (s *run[T]) hasMore() bool { return s.out.Matches > int64(s.Rows) }

// scan reads the log.
func (s *run[T]) scan(ctx context.Context) error {
	spans, err := s.plan(ctx)
	if err != nil {
		return err
	}
	s.progress.Total = totalBytes(spans)
	for ; len(spans) > 0; spans = spans[1:] {
		if s.hasMore() && !s.counts {
			break
		}
		if s.hasMore() && !s.Whole && s.out.Bytes >= s.Budget {
			s.leaveUnread(ctx, spans)
			break
		}
		if pieces := s.split(ctx, spans[0]); pieces != nil {
			spans = slices.Concat(pieces, spans[1:])
		}
		p := spans[0]
		done := s.progress.Done + p.bytes
		s.read(ctx, p.LogRange)
		if ctx.Err() != nil {
			break
		}
		if !s.OldestFirst && s.out.Rows < s.Rows {
			s.progress.Resume = &Place{PhysicalOffset: p.From}
		}
		s.progress.Done = done
		s.announce()
	}
	return ctx.Err()
}

func (s *run[T]) announce() {
	s.progress.Matches = s.out.Matches
	s.sink.Progress(s.progress)
}

// read counts the matches in a range, and emits those that fit on the page.
func (s *run[T]) read(ctx context.Context, in read.LogRange) {
	last, n := make([]Place, s.Rows-s.out.Rows), 0 // a ring
	s.walk(ctx, s.inLog(ctx, s.dir, in, s.report), func(at Place, m *read.LogRecord) bool {
		if !s.isAhead(at) || m.Damaged != "" && s.isReplaced(ctx, m) {
			return true
		}
		if s.matches(m) {
			s.count(m)
			switch {
			case s.out.Rows == s.Rows:
				return s.counts
			case s.OldestFirst:
				s.emit(at, s.sink.Row(at, m))
			default:
				last[n%len(last)] = at
				n++
			}
		}
		return true
	}, s.advance)
	if n > 0 {
		s.emitBackward(ctx, last[:min(n, len(last))])
	}
}

// advance counts a record that has been searched up to a place.
func (s *run[T]) advance(at Place, r *read.LogRecord) {
	size := int64(r.Size)
	s.out.Last = max(s.out.Last, at.PhysicalOffset)
	s.out.Bytes += size
	s.progress.Done += size
	if s.out.Bytes%progressEvery >= size {
		return
	}
	if s.OldestFirst && s.out.Rows < s.Rows && s.isAhead(at) {
		s.progress.Resume = new(at)
	}
	s.announce()
}

// emitBackward reads the messages at some places again, and emits the newest first.
func (s *run[T]) emitBackward(ctx context.Context, places []Place) {
	slices.SortFunc(places, Place.compare)
	rows := make(map[Place]T, len(places))
	in := read.LogRange{From: places[0].PhysicalOffset, To: places[len(places)-1].PhysicalOffset + 1}
	s.walk(ctx, s.inLog(ctx, s.dir, in, s.report), func(at Place, m *read.LogRecord) bool {
		if _, wanted := slices.BinarySearchFunc(places, at, Place.compare); wanted {
			rows[at] = s.sink.Row(at, m)
		}
		return len(rows) < len(places)
	}, nil)
	for _, at := range slices.Backward(places) {
		if row, ok := rows[at]; ok && ctx.Err() == nil {
			s.emit(at, row)
		}
	}
}

func (s *run[T]) emit(at Place, row T) {
	s.out.Rows++
	s.progress.Resume = new(at)
	s.sink.Emit(row)
}
