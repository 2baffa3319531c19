package rebuild

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// bufferedQueues collects the units that simply continue their queues, and passes all others to the sink for queues. With
// more queues than descriptors, each write opens a file.
type bufferedQueues struct {
	recovery.Sink
	table   *consumequeue.Table
	deriver *derive.Deriver
	buffers map[*consumequeue.Queue]*derive.UnitRun

	placements []derive.Placement // of the current record
	collect    func(derive.Placement) error
}

func newBufferedQueues(t *consumequeue.Table, d *derive.Deriver, report func(finding.Finding)) *bufferedQueues {
	firstStays := func(*consumequeue.Queue, int64, consumequeue.Unit) bool { return true }
	s := &bufferedQueues{
		Sink:  recovery.NewQueueSink(t, d, warningSink(report), firstStays),
		table: t, deriver: d, buffers: make(map[*consumequeue.Queue]*derive.UnitRun),
	}
	s.collect = func(p derive.Placement) error {
		s.placements = append(s.placements, p)
		return nil
	}
	return s
}

// Apply implements recovery.Sink.
func (s *bufferedQueues) Apply(r *commitlog.Record) error {
	s.placements = s.placements[:0]
	if err := s.deriver.Units(r, s.collect); err != nil {
		return err
	}
	for _, p := range s.placements {
		q := s.table.LookupBytes(p.Topic, p.QueueID)
		if q == nil {
			continue
		}
		run := s.buffers[q]
		if run == nil {
			run = &derive.UnitRun{Queue: q}
			s.buffers[q] = run
		}
		most := 0 // the sink decides about claims
		if len(s.placements) == 1 {
			most = unitfile.WindowShare(len(s.buffers)) / consumequeue.UnitSize
		}
		if held, err := run.Add(&p, most); held || err != nil {
			return err
		}
	}
	return s.Sink.Apply(r)
}

// Sync implements recovery.Sink.
func (s *bufferedQueues) Sync(ctx context.Context) error {
	for q := range s.table.All() {
		if run := s.buffers[q]; run != nil {
			if err := run.Flush(); err != nil {
				return err
			}
		}
	}
	return s.Sink.Sync(ctx)
}

// claimed implements derive.Deriver.Claimed.
func (b *builder) claimed(q *consumequeue.Queue, u consumequeue.Unit) bool {
	r, ok, _ := b.dir.RecordAt(u.PhysicalOffset, finding.Ignore) // the rebuild has read it before
	return ok && derive.IsClaim(b.deriver, &r.Record, q.Topic(), q.ID())
}

// restartLight empties the light queues that RocketMQ has deleted, and begun again with a record. The source's unit must confirm that.
func (b *builder) restartLight(r *commitlog.Record) (err error) {
	if b.queues == nil {
		return nil
	}
	derive.LightClaims(r, func(queue []byte, offset int64) {
		if q := b.queues.LookupBytes(queue, 0); offset == 0 && q != nil && err == nil {
			if u, ok, _ := b.dir.UnitAt(q.Topic(), 0, 0); ok && !u.IsFiller() && u.PhysicalOffset == r.PhysicalOffset {
				err = q.TruncateAfter(0)
			}
		}
	})
	return err
}

// claimsOnly is the sink for a record of a deleted topic. Its light queues outlive the topic.
type claimsOnly struct{ *bufferedQueues }

// Apply implements recovery.Sink.
func (s claimsOnly) Apply(r *commitlog.Record) error {
	return s.deriver.Units(r, func(p derive.Placement) error {
		if !names.IsLight(string(p.Topic)) || consumequeue.CheckName(string(p.Topic), p.QueueID) != nil || !derive.InRange(p.QueueOffset) {
			return nil
		}
		q, err := s.table.Ensure(string(p.Topic), p.QueueID)
		if err != nil {
			return err
		}
		first, end := q.Bounds()
		hasUnits, taken := end > first, p.QueueOffset < end
		if hasUnits && (taken || !s.deriver.Believes(p, end, q.MaxPhysical())) {
			return nil
		}
		return s.deriver.AppendUnit(q, p.QueueOffset, p.Unit)
	})
}
