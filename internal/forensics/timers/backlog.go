package timers

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// WithBacklog calls use with the consumer groups of a directory, as its next opening would find them.
func WithBacklog(ctx context.Context, d *read.Dir, now int64, use func(*backlog.View) error) error {
	return withState(ctx, d, useQueues, func(t *state) error {
		src := t.jobSource(ctx)
		jobs, err := t.readJobs(ctx, src)
		if err != nil {
			return err
		}
		err = use(&backlog.View{Source: &groupSource{jobSource: src, ids: map[string][]int32{}}, Jobs: jobs, Copies: new(backlog.Copies), Now: now})
		return cmp.Or(err, src.err)
	})
}

// groupSource is the backlog.Source of a directory.
type groupSource struct {
	*jobSource
	ids    map[string][]int32 // by topic
	delays *progress.Tables   // nil until it is needed
}

func (s *groupSource) QueueIDs(topic string) []int32 {
	ids, known := s.ids[topic]
	if known {
		return ids
	}
	ids = s.own.ScannedIDs(topic)
	if consumequeue.CheckName(topic, 0) == nil {
		found, err := s.dir.QueueIDs(topic)
		ids = append(ids, found...)
		s.err = cmp.Or(s.err, err)
	}
	slices.Sort(ids)
	s.ids[topic] = slices.Compact(ids)
	return s.ids[topic]
}

func (s *groupSource) AppendFillers(fillers []int64, q names.Queue, from, to int64) []int64 {
	return slices.AppendSeq(fillers, s.messages.Queue(q.Topic, q.ID).Fillers(from, to))
}

func (s *groupSource) OffsetTopics(group string) []string { return s.offsets.Topics(group) }

func (s *groupSource) RecordAt(physical int64) *commitlog.Record {
	if r, ok, _ := s.dir.RecordAt(physical, finding.Ignore); ok && r.Damaged == "" { // the original is then unknown
		return &r.Record
	}
	return nil
}

func (s *groupSource) Delay(level int) progress.Delay {
	if s.delays == nil {
		saved := new(config.DelayOffsets)
		unloaded := s.dir.LoadTable(saved, finding.Ignore)
		_, err := ApplyDeliveries(s.ctx, s.dir, saved)
		s.delays, s.err = progress.Of(nil, saved), cmp.Or(s.err, unloaded, err)
	}
	return s.delays.Delay(level)
}
