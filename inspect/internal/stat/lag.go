package stat

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/find"
	"github.com/rocketstore/rocketstore/inspect/internal/timers"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// computeLags compares the stored offsets of the groups with the queues.
func (s *counter) computeLags(ctx context.Context) error {
	offsets := &config.ConsumerOffsets{}
	if err := s.handleError(ctx, offsets.File(), s.dir.LoadTable(offsets, s.report)); err != nil {
		return err
	}
	if err := s.handleError(ctx, derive.CommitLogDir, s.dir.ApplyBatchOffsets(ctx, offsets)); err != nil {
		return err
	}
	s.ends = ends.New(s.dir.IdleQueues())
	s.ends.AddOffsets(offsets)
	for key, table := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if !find.AllowsTopic(&s.o.Filter, topic) || group == names.BatchGroup {
			continue
		}
		for queue, offset := range table.All() {
			l := GroupLag{Group: group, Topic: topic, QueueID: queue, Offset: offset}
			if err := s.computeLag(ctx, &l); err != nil {
				return err
			}
			s.out.Lags = append(s.out.Lags, l)
		}
	}
	return nil
}

// countJobs counts the open jobs.
func (s *counter) countJobs(ctx context.Context) error {
	jobs, err := timers.Jobs(ctx, s.dir, pops.InQueues)
	if err != nil {
		return s.handleError(ctx, derive.QueueDir, err)
	}
	for l := range jobs.Open() {
		if find.AllowsTopic(&s.o.Filter, l.Topic) {
			s.out.Jobs++
		}
	}
	for _, e := range jobs.UnreadableFiles() {
		if err := s.handleError(ctx, e.File, e.Err); err != nil {
			return err
		}
	}
	return nil
}

// computeLag sets the end and the lag. A gap at the end of the queue is no lag.
func (s *counter) computeLag(ctx context.Context, l *GroupLag) (err error) {
	var logged, queued int64 // where the records and the units end
	floor := s.removals.Floors(l.Topic)[l.QueueID]
	if t := s.topics[l.Topic]; t != nil && t.queues[l.QueueID] != nil {
		logged, floor = t.queues[l.QueueID].end, max(floor, t.queues[l.QueueID].floor)
	}
	light := strings.HasPrefix(l.Topic, names.LightQueuePrefix)
	if logged == 0 && light || !s.o.LogOnly { // units outlive expired and lost messages
		queued, err = s.dir.QueueEnd(ctx, l.Topic, l.QueueID)
	}
	if logged == 0 && light { // its records carry another topic
		logged = queued
	}
	l.End, l.Lag = s.ends.Next(l.Topic, l.QueueID, max(logged, queued)), max(0, logged-max(l.Offset, floor))
	return s.handleError(ctx, derive.QueueDir, err)
}
