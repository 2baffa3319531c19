package transfer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

var errUntraced = errors.New("a damaged record may have held open jobs, which only the source can trace: " +
	"run its workers until they have read their retries, and export again")

// rewindLostJobs sets the offsets back to the jobs of skipped check points, as the source will when its work queues run.
// An import cannot do that, because an export has no batches.
func (s *stateExporter) rewindLostJobs(ctx context.Context, logEnd int64) error {
	lacksRecords := s.hasDamage || s.hasSkipped
	if !s.hasJobs || !lacksRecords {
		return nil
	}
	if s.hasDamage {
		s.w.Warn(errUntraced)
		return nil
	}
	jobs, err := timers.Jobs(ctx, s.dir, pops.WithLosses)
	if err != nil {
		s.w.Warn(errors.Join(errUntraced, err))
		return ctx.Err()
	}
	isLost := func(p pops.Place) bool {
		gq := jobs.Queues[p.GroupQueueKey]
		if gq == nil || gq.Jobs[p.Offset] != nil {
			return false
		}
		unread := gq.IsRead() && p.Offset >= gq.Saved && !gq.Done[p.Offset]
		return !unread
	}
	if slices.ContainsFunc(jobs.Losses, func(l pops.Loss) bool { return l.Untraced || slices.ContainsFunc(l.Jobs, isLost) }) {
		s.w.Warn(errUntraced)
	}
	s.lastMarks.PhysicalOffset, s.lastMarks.StoreTimestamp = logEnd, s.lastTime
	for _, loss := range jobs.Losses {
		for _, k := range slices.SortedFunc(maps.Keys(loss.Back), pops.GroupQueueKey.Compare) {
			if err := s.rewind(cmp.Or(jobs.Queues[k], &pops.GroupQueue{GroupQueueKey: k}), loss.Back[k]); err != nil {
				return err
			}
		}
	}
	return nil
}

// rewind sets an offset back, with the marks that keep the other jobs from coming again.
func (s *stateExporter) rewind(gq *pops.GroupQueue, back pops.Rewind) error {
	saved, _ := s.offsets.At(gq.StoredTopic(), gq.Name, gq.ID)
	done, last := back.Marks(gq.QueueKey, saved, func(at int64) bool { return gq.Jobs[at] != nil })
	if back.Lowers(saved) {
		s.offsets.Set(gq.StoredTopic(), gq.Name, gq.ID, back.Offset)
	}
	return s.writeMarks(gq.Key, append(done, last...))
}

// writeMarks adds records after the end of the log.
func (s *stateExporter) writeMarks(k pops.Key, marks []pops.Mark) error {
	r := &s.lastMarks
	if r.Topic == nil {
		return nil // a running source wrote its first marks after the export had read the log
	}
	for part := range slices.Chunk(marks, pops.MarksPerRecord) {
		r.QueueOffset++
		b := read.WithPlainBody(r, pops.AppendMarks(nil, k, part))
		if err := s.w.writeBytes(r, b, Marks{}); err != nil {
			return err
		}
		r.PhysicalOffset += int64(len(b))
	}
	return nil
}
