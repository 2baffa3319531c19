package stat

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/find"
	"github.com/rocketstore/rocketstore/inspect/internal/timers"
	"github.com/rocketstore/rocketstore/internal/state/derive"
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
	for key, table := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if !find.AllowsTopic(&s.o.Filter, topic) || group == names.BatchGroup {
			continue
		}
		for queue, offset := range table.All() {
			l := GroupLag{Group: group, Topic: topic, QueueID: queue, Offset: offset, End: offset}
			floor := s.removals.Floors(topic)[queue]
			if t := s.topics[topic]; t != nil && t.queues[queue] != nil {
				l.End, floor = t.queues[queue].end, max(floor, t.queues[queue].floor)
			} else if strings.HasPrefix(topic, names.LightQueuePrefix) { // its records carry another topic
				end, err := s.dir.QueueEnd(ctx, topic, queue)
				if err := s.handleError(ctx, derive.QueueDir, err); err != nil {
					return err
				}
				l.End = end
			}
			if next := max(l.Offset, floor); next < l.End {
				l.Lag = l.End - next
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
