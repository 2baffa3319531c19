package browser

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// readArchives counts the matches that only compaction logs or tiered storage have, and emits those that fit on the page.
// Archives are read queue by queue, so it keeps the first places in the order of the search, and reads those again.
func (s *run[T]) readArchives(ctx context.Context) {
	if ctx.Err() != nil || !s.needsArchives() {
		return
	}
	room := s.Rows - s.out.Rows
	first := make([]Place, 0, room+1)
	s.walk(ctx, s.everywhere(ctx, s.dir, s.report), func(at Place, m *read.LogRecord) bool {
		if at.inArchive() && s.isAhead(at) && s.matches(m) {
			s.count(m)
			i, _ := slices.BinarySearchFunc(first, at, s.order)
			first = slices.Insert(first, i, at)
			first = first[:min(len(first), room)]
		}
		return true
	}, nil)
	for _, at := range first {
		if m := s.reread(ctx, at); m != nil {
			s.emit(at, s.sink.Row(at, m))
		}
	}
}

// isReplaced reports whether an archive has a copy of a damaged record, which is then listed instead.
func (s *run[T]) isReplaced(ctx context.Context, m *read.LogRecord) bool {
	alone := func(yield func(read.LogRecord, error) bool) { yield(*m, nil) }
	o := find.ArchiveOptions{Filter: s.Filter, Range: read.LogRange{From: m.PhysicalOffset, To: m.PhysicalOffset + 1}}
	for r, err := range find.WithArchived(ctx, s.dir, alone, o, finding.Ignore) {
		if err != nil || r.Archive == "" {
			return false
		}
	}
	return true
}

// needsArchives reports whether an archive can add to the rows or to the count.
func (s *run[T]) needsArchives() bool {
	pastArchives := s.OldestFirst && s.After != nil && !s.After.inArchive()
	isComplete := s.hasMore() && !s.counts // a later page needs only rows, and no count
	if s.out.Partial || pastArchives || isComplete {
		return false
	}
	set := s.dir.Archives()
	defer set.Close()
	for _, q := range set.Queues {
		if len(s.Topics) == 0 || slices.Contains(s.Topics, q.Topic) {
			return true
		}
	}
	return false
}
