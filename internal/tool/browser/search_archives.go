package browser

import (
	"context"
	"slices"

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
			s.out.Archived++
			i, _ := slices.BinarySearchFunc(first, at, s.order)
			first = slices.Insert(first, i, at)
			first = first[:min(len(first), room)]
		}
		return true
	}, nil)
	for _, at := range first {
		switch m, err := at.read(ctx, s.dir); {
		case ctx.Err() != nil:
			return
		case err != nil:
			s.report(unreadable(err))
		default:
			s.emit(at, s.sink.Row(at, m))
		}
	}
}

// needsArchives reports whether an archive can add to the rows or to the count.
func (s *run[T]) needsArchives() bool {
	if s.out.Partial {
		return false
	}
	if s.After != nil { // a later page needs only rows, and no count
		pastArchives := s.OldestFirst && !s.After.inArchive()
		if s.hasMore() || pastArchives {
			return false
		}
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
