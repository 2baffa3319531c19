package assembly

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// createJobs creates the services behind work queues and consumer groups.
func (s *Store) createJobs() {
	store := serviceStore{s.writer, s}
	s.groups = groups.New(groupsStore{store}, s.topicTable, s.opts.Logger)
	tables := listing.New(jobsStore{store}, listing.Options{
		FS: s.fsys, Reserve: s.reserve, IsDeleted: s.removals.IsDeleted, Lock: s.topicTable, Files: store, EditGroups: s.groups.EditTable,
		Shared: s.sharesTables(),
	})
	s.jobs = jobs.New(jobsStore{store}, s.batches, s.opts.Logger, jobs.Options{
		FS: s.fsys, Removals: s.removals, Hold: s.Mode().Holds() || s.Mode().OnlyReads(), Tables: tables,
		CheckInLog: s.tiered.CheckInLog, Reserve: s.reserve, Throttle: s.groups.Throttle, RealClock: s.opts.Now == nil, IsCopy: s.isFollower,
		Advancing: s.advancing, Start: s.groups.Start, Timers: s.timers,
	})
	s.dispatch.Tails.OnGrowth, s.removals.OnRemoval = s.jobs.TrackGrowth, s.jobs.TrackRemoval
	s.progress.OnChange = func(topic, group string, id int32) {
		s.jobs.TrackOffset(topic, group, id)
		s.retention.Size.Doubt()
	}
	s.groups.Jobs, s.groups.Missed = s.jobs, s.loadMissed()
	if s.sharesTables() { // the consumers of any other store can read all queues
		s.encoder.Reroute = s.groups.ReadQueue
	}
}

// LoadTable loads one of the tables that a store saves for RocketMQ. Those of a member pass through its broker group.
func (s serviceStore) LoadTable(table config.Table) error {
	if slices.ContainsFunc(s.opts.Tables, func(kept config.Table) bool { return kept.File() == table.File() }) {
		return errors.ErrUnsupported
	}
	return s.loadTable(table)
}

func (s serviceStore) SaveTable(table config.Table) error { return s.writeTable(table) }

// jobsStore is a store as work queues see it.
type jobsStore struct{ serviceStore }

func (s jobsStore) Topics(prefix string) iter.Seq[string] {
	return s.queues.TopicsWithPrefix(prefix)
}

func (s jobsStore) QueuesBackward(topic string) iter.Seq[*consumequeue.Queue] {
	return s.queues.QueuesBackward(topic)
}

func (s jobsStore) Refusal() error { return s.CheckOpenForWriting() }

func (s jobsStore) GripOf(k pops.Key) service.Grip { return s.gripOf(k) }

func (s jobsStore) MindsGroups() bool { return s.retention.Rules().KeepUnconsumed || s.HasTopicRules() }

func (s jobsStore) HasRules() bool {
	return s.retention.Rules().Automatic() || s.retention.Rules().KeepUnconsumed
}

func (s jobsStore) Follow() (leave func()) { return s.dispatch.Follow() }

func (s jobsStore) Room() *write.SizeWatch { return &s.retention.Size }

func (s jobsStore) Visible(q *consumequeue.Queue) (first, end int64) { return s.InLog(q) }

func (s jobsStore) NextOffset(topic string, id int32) int64 {
	return s.Store.NextOffset(names.Queue{Topic: topic, ID: id})
}

func (s jobsStore) WithTimers(ctx context.Context, f func(*timerindex.Index) error) error {
	return s.timers.WithIndex(ctx, f)
}

func (s jobsStore) PauseDelays(ctx context.Context, f func() error) error {
	return s.delays.Pause(ctx, f)
}

func (s jobsStore) EndTimers(ctx context.Context, sets [][]int64) error {
	return s.timers.EndTogether(ctx, sets)
}

func (s jobsStore) Commit(ctx context.Context, d *batches.Draft) error {
	if err := s.CheckWritable(); err != nil {
		return err
	}
	if _, end := s.log.Bounds(); len(d.Offsets) > 0 && end > s.dispatch.Live.Limit() &&
		s.NextOffset(names.BatchTopic, batchlog.TrailerQueue) > s.progress.NextTrailer() {
		return dispatch.ErrHeldBack // showing these offsets would also show those of the earlier batches
	}
	err := d.Commit(ctx)
	if _, stored := d.Stored(); !stored {
		return err
	}
	// A batch that the limit holds back may have come between the check and the commit. Both then wait for dispatch.
	if len(d.Offsets) == 0 || d.End() <= s.dispatch.Live.Limit() || d.TrailerNumber() <= s.progress.NextTrailer() {
		d.ShowOffsets(ctx, err != nil)
	}
	return err
}
