package browser

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/ages"
)

// piecesPerBudget gives pieces of 16 MiB by default.
const piecesPerBudget = 32

// span is a part of the log that is read in one walk: a segment and the gap after it, a piece of that, or the kept records.
type span struct {
	read.LogRange
	bytes int64
	piece bool
}

// plan returns the spans that can hold matches, in the order of the search.
func (s *run[T]) plan(ctx context.Context) ([]span, error) {
	segs, _, err := s.dir.Segments(s.report)
	if err != nil {
		return nil, err
	}
	spans := make([]span, len(segs))
	for i, seg := range segs {
		spans[i] = span{From: seg.Start, To: math.MaxInt64, bytes: seg.Length}
		if i > 0 {
			spans[i-1].To = seg.Start
		}
	}
	if list, err := s.dir.Kept(); err != nil || !list.IsEmpty() { // the walk reports the error
		spans = slices.Insert(spans, 0, span{To: read.KeptEnd(segs), bytes: list.Bytes(), piece: true})
	}
	overBudget := !s.Whole && totalBytes(spans) > s.Budget
	hasTimes := s.Filter.Since > 0 || s.Filter.Until > 0
	if overBudget && hasTimes {
		all := len(spans)
		spans = s.withinTimes(ctx, spans)
		s.out.SkippedByTime = all - len(spans)
	}
	from, to := s.Range.From, cmp.Or(s.Range.To, math.MaxInt64)
	if s.After != nil && s.OldestFirst {
		from = max(from, s.After.PhysicalOffset)
	} else if s.After != nil {
		to = min(to, s.After.PhysicalOffset+1)
	}
	for i, p := range spans {
		spans[i].LogRange = read.LogRange{From: max(p.From, from), To: min(p.To, to)}
	}
	if !s.OldestFirst {
		slices.Reverse(spans)
	}
	return slices.DeleteFunc(spans, func(p span) bool { return p.From >= p.To }), nil
}

// split cuts a span into pieces, the newest first, or returns nil if that saves no time. Matching costs far more than this
// extra walk, and the first rows then need only one piece. An archive may have to decompress its file again for each piece.
func (s *run[T]) split(ctx context.Context, p span) (pieces []span) {
	size := s.Budget / piecesPerBudget
	isSmall := p.piece || p.bytes <= size
	matchesBackwards := !s.OldestFirst && s.Match != nil
	if isSmall || !matchesBackwards || s.dir.Store.Archive {
		return nil
	}
	p.piece = true
	for r, err := range s.dir.Log(ctx, p.LogRange, s.report) {
		if n := r.PhysicalOffset - p.From; err == nil && r.Damaged == "" && n > size {
			pieces = append(pieces, span{read.LogRange{From: p.From, To: r.PhysicalOffset}, n, true})
			p.From, p.bytes = r.PhysicalOffset, p.bytes-n
		}
	}
	pieces = append(pieces, p)
	slices.Reverse(pieces)
	return pieces
}

func totalBytes(spans []span) (n int64) {
	for _, p := range spans {
		n += p.bytes
	}
	return n
}

// withinTimes leaves out the spans outside the time range, going by their first records.
func (s *run[T]) withinTimes(ctx context.Context, spans []span) []span {
	firsts := make([]int64, len(spans))
	for i, p := range spans {
		firsts[i] = s.firstTime(ctx, p.LogRange)
	}
	from, to := ages.At(time.Now().UnixMilli()).Parts(firsts, s.Filter.Since, s.Filter.Until)
	return spans[from:to]
}

// firstTime returns the store time of the first intact record in a range, or 0.
func (s *run[T]) firstTime(ctx context.Context, in read.LogRange) int64 {
	if ctx.Err() != nil {
		return 0
	}
	for r, err := range s.dir.Log(ctx, in, finding.Ignore) {
		if err == nil && r.Damaged == "" {
			return r.StoreTimestamp
		}
	}
	return 0
}

// leaveUnread extends the histogram over the spans that are not counted, so that their times can be chosen.
func (s *run[T]) leaveUnread(ctx context.Context, rest []span) {
	for _, p := range slices.Backward(rest) {
		far := s.firstTime(ctx, p.LogRange)
		if far == 0 {
			continue // a preallocated segment
		}
		if s.Filter.Until > 0 {
			far = min(far, s.Filter.Until)
		}
		s.out.Times.cover(max(far, s.Filter.Since))
		edge := read.LogRange{From: rest[0].To}
		if s.OldestFirst {
			edge.From = rest[0].From
		}
		s.out.Partial, s.out.CountedTo = true, s.firstTime(ctx, edge)
		return
	}
}
