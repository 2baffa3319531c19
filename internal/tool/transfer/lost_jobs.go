package transfer

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

var errUntraced = errors.New("a damaged record may have listed open jobs, which only the source can trace: " +
	"open its work queues once, and export again")

// rewindLostJobs sets the offsets back to the jobs of skipped check points, as the source will when its work queues run.
// An import cannot do that, because an export has no batches.
func (s *stateExporter) rewindLostJobs(ctx context.Context) error {
	if !s.hasJobs || !s.hasDamage && !s.hasSkipped {
		return nil
	}
	if s.hasDamage {
		s.w.Warn(errUntraced)
		return nil
	}
	jobs, err := pops.Of(ctx, s.dir, pops.WithLosses)
	if err != nil {
		s.w.Warn(errors.Join(errUntraced, err))
		return ctx.Err()
	}
	isLost := func(p pops.Place) bool {
		l := jobs.Lanes[p.GroupLane]
		return l != nil && l.Jobs[p.Offset] == nil && (!l.IsRead() || p.Offset < l.Saved || l.Done[p.Offset])
	}
	if slices.ContainsFunc(jobs.Losses, func(l pops.Loss) bool { return l.Untraced || slices.ContainsFunc(l.Jobs, isLost) }) {
		s.w.Warn(errUntraced)
	}
	for _, loss := range jobs.Losses {
		for l, back := range loss.Back {
			if at, _ := s.offsets.At(l.StoredTopic(), l.Name, l.ID); back.Offset < at {
				s.offsets.Set(l.StoredTopic(), l.Name, l.ID, back.Offset)
			}
		}
	}
	return nil
}
