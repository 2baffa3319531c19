package delay

import (
	"context"
	"log/slog"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Verify corrects the progress where the log contradicts it; see [delays.Review]. It returns and logs what it has found.
// While the queues lack records, it does nothing, and delivery calls it later.
func (s *Service) Verify(ctx context.Context) ([]delays.Difference, error) {
	rd := s.store.Reader()
	_, end := rd.Bounds()
	if s.opts.Member || !s.late.CaughtUp(s.store) {
		return nil, nil
	}
	src := rd.Source()
	defer src.Release()
	v := delays.Review{History: s.opts.History, Source: src}
	for q := range rd.Queues(names.ScheduleTopic) {
		v.QueueIDs = append(v.QueueIDs, q.ID())
	}
	v.TagsCode = func(id int32, at int64) int64 {
		u, _ := rd.Unit(rd.Queue(names.ScheduleTopic, id), at) // without it, the search is only longer
		return u.TagsCode
	}
	v.Unwanted = func(r *commitlog.Record) (bool, error) { return s.opts.unwanted(ctx, s.store, r) }
	v.Walk = func(from int64, visit func(*commitlog.Record, bool)) error {
		log, afterDamage := s.store.Log(), false
		log.OnDamage = func() { afterDamage = true }
		return log.Walk(ctx)(from, end, func(r *commitlog.Record) {
			visit(r, afterDamage)
			afterDamage = false
		})
	}
	found, err := v.Correct(ctx, s.store.Progress())
	s.verified.Store(err == nil)
	for _, d := range found {
		severity := slog.LevelWarn
		if d.Unsure() {
			severity = slog.LevelError
		}
		s.opts.Logger.Log(ctx, severity, "the log does not confirm the saved delay progress; continuing from what the log shows",
			"file", layout.DelayOffsets, "level", d.Level, "text", d.String())
	}
	return found, err
}

// Verified returns the progress for the store's marker: the present one once it is verified, and until then the old one.
func (s *Service) Verified() ownfile.DelayProgress {
	if !s.verified.Load() {
		return s.opts.History.Marker
	}
	p := ownfile.DelayProgress{Delays: map[int32]int64{}}
	for q := range s.store.Reader().Queues(names.ScheduleTopic) {
		number := q.ID() + 1
		level := s.store.Progress().Delay(int(number))
		p.Delays[number] = level.Offset
		if len(level.After.Except) > 0 {
			p.Overtaken = append(p.Overtaken, number)
		}
	}
	slices.Sort(p.Overtaken)
	return p
}
