package timers

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Jobs reads the jobs of all groups, as the next opening would find them. It includes the pops that RocketMQ keeps in RocksDB.
func Jobs(ctx context.Context, d *read.Dir, where pops.Where) (jobs *pops.State, err error) {
	locate := useQueues
	if where == pops.InLog {
		locate = func(s *read.Source) error {
			return s.Scan(ctx, 0, func(topic []byte) bool {
				return string(topic) == names.TimerTopic || string(topic) == names.TimerDoneTopic || string(topic) == names.JobsTopic ||
					bytes.HasPrefix(topic, []byte(names.RevivePrefix))
			})
		}
	}
	err = withState(ctx, d, locate, func(t *state) (err error) {
		src := t.jobSource(ctx)
		if where == pops.InLog {
			src.messages = t.dir.Source()
			defer src.messages.Close()
		}
		if jobs, err = t.readJobs(ctx, src); err == nil && where == pops.WithLosses {
			err = jobs.FindMissing(ctx, withExpired{src}, derive.SkippedBefore(t.dir.Mapped(), src.removals.LogStart))
		}
		return err
	})
	return jobs, err
}

func (t *state) jobSource(ctx context.Context) *jobSource {
	return &jobSource{ctx: ctx, dir: t.dir, own: t.Source, messages: t.Source, batchQueues: map[names.Queue][2]int64{}}
}

func (t *state) readJobs(ctx context.Context, src *jobSource) (_ *pops.State, err error) {
	if err := t.dir.LoadTable(&src.offsets, finding.Ignore); err != nil {
		return nil, err
	}
	if err := t.dir.ApplyBatchOffsets(ctx, &src.offsets); err != nil {
		return nil, err
	}
	if src.removals, err = removal.ReadCatalog(ctx, t.dir, finding.Ignore); err != nil {
		return nil, err
	}
	r := pops.NewReader(src)
	if err := r.AddTimers(ctx, t.index); err != nil {
		return nil, err
	}
	if err := r.AddQueues(ctx); err != nil {
		return nil, err
	}
	unreadable := addStored(ctx, t.dir, src.offsets.File(), r.Database())
	jobs, err := r.Finish(t.dir.Mapped())
	if err = cmp.Or(err, ctx.Err(), src.err, src.own.Err(), src.messages.Err()); err != nil {
		return nil, err
	}
	if unreadable != nil {
		jobs.Unreadable = append(jobs.Unreadable, &pops.FileError{File: layout.PopDatabase, Err: unreadable})
	}
	return jobs, nil
}

// jobSource is the pops.Source of a directory.
type jobSource struct {
	ctx           context.Context //nolint:containedctx // the source lives for one call
	dir           *read.Dir
	own, messages *read.Source // of the records about jobs, and of their messages
	offsets       config.ConsumerOffsets
	removals      *removal.Catalog
	batchQueues   map[names.Queue][2]int64 // their bounds; zeros for any other queue
	err           error
}

func (s *jobSource) sourceOf(topic string) *read.Source {
	if topic == names.TimerTopic || topic == names.JobsTopic || strings.HasPrefix(topic, names.RevivePrefix) {
		return s.own
	}
	return s.messages
}

func (s *jobSource) Bounds(topic string, id int32) (first, end int64) {
	if first, end = s.batchBounds(topic, id); end > 0 {
		return first, end
	}
	return s.sourceOf(topic).Bounds(topic, id)
}

func (s *jobSource) batchBounds(topic string, id int32) (first, end int64) {
	q := names.Queue{Topic: topic, ID: id}
	bounds, known := s.batchQueues[q]
	if !known && s.dir.Exists(path.Join(derive.BatchQueueDir, topic)) {
		var err error
		bounds[0], bounds[1], err = s.dir.MessageBounds(s.ctx, topic, id)
		s.err = cmp.Or(s.err, err)
	}
	s.batchQueues[q] = bounds
	return bounds[0], bounds[1]
}

func (s *jobSource) SkipGap(topic string, id int32, at int64) int64 {
	return s.sourceOf(topic).SkipGap(topic, id, at)
}

func (s *jobSource) Record(topic string, id int32, at int64) (*commitlog.Record, error) {
	return s.sourceOf(topic).Record(topic, id, at)
}

// Unit returns no tags code. For a message of a batch queue it returns an empty unit.
func (s *jobSource) Unit(topic string, id int32, at int64) (consumequeue.Unit, error) {
	if first, end := s.batchBounds(topic, id); first <= at && at < end {
		return consumequeue.Unit{}, nil
	}
	r, err := s.Record(topic, id, at)
	if r == nil {
		return consumequeue.Unit{}, cmp.Or(err, mappedfile.ErrOutOfRange)
	}
	return consumequeue.Unit{PhysicalOffset: r.PhysicalOffset, Size: r.Size}, nil
}

func (s *jobSource) NextOffset(topic string, id int32) int64 {
	_, end := s.Bounds(topic, id)
	return max(end, s.sourceOf(topic).NextOffset(topic, id))
}

func (s *jobSource) ReviveQueues() []names.Queue {
	queues, err := s.own.QueuesOf(names.RevivePrefix)
	s.err = cmp.Or(s.err, err)
	return queues
}

func (s *jobSource) Offset(topic, group string, id int32) (int64, bool) {
	return s.offsets.At(topic, group, id)
}

func (s *jobSource) Floor(topic string, id int32) int64 { return s.removals.Floors(topic)[id] }

func (s *jobSource) DeletedAt(topic string) int64 { return s.removals.DeletedAt(topic) }

// withExpired is a jobSource that tells expired messages from missing ones, as an open store does.
type withExpired struct{ *jobSource }

func (s withExpired) Unit(topic string, id int32, at int64) (consumequeue.Unit, error) {
	if s.own.Queue(topic, id).HasExpired(at) {
		return consumequeue.Unit{}, nil
	}
	return s.jobSource.Unit(topic, id, at)
}
