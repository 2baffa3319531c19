package delay

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
)

var delayed = service.Counts{Delayed: 1}

// Name adds the messages that still wait.
func (s *Service) Name(_ context.Context, _ service.Deletion, live *service.Live) error {
	for _, l := range s.resumeLevels() {
		q := l.queue()
		first, err := l.strays.First(q, l.resumed.First())
		if err != nil {
			return err
		}
		_, end := s.store.Reader().BoundsOf(q)
		for _, run := range append(slices.Clone(l.resumed.Except), [2]int64{l.resumed.Next, end}) {
			l.name(q, kept.Span{From: max(first, run[0]), To: run[1]}, live)
		}
	}
	return nil
}

// name adds a range of waiting messages, without those of deleted topics. An earlier pass has dealt with a deletion before the log.
func (l *level) name(q *consumequeue.Queue, span kept.Span, live *service.Live) {
	rd, deletion := l.store.Reader(), l.store.LastDeletion()
	src := rd.Source()
	defer src.Release()
	for start, _ := rd.Bounds(); deletion >= max(1, start) && span.From < span.To; span.From = rd.SkipGap(q, span.From+1) {
		r, _ := src.Record(q.Topic(), q.ID(), span.From) // a damaged one stays
		if r != nil && r.PhysicalOffset > deletion {
			break
		}
		if r == nil || !l.store.Removed(r) {
			live.AddOne(q, span.From, delayed)
		}
	}
	live.Add(q, service.Need{Span: span, Each: delayed})
}
