package inspect

import (
	"context"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// reportOfQueues reports a finding of the queue sink. A gap for which the source already has a filler is no new loss.
func (b *builder) reportOfQueues(f Finding) {
	if id, err := strconv.ParseInt(path.Base(f.File), 10, 32); err == nil && f.Kind == recovery.KindHole {
		u, ok, err := b.dir.UnitAt(path.Base(path.Dir(f.File)), int32(id), f.Offset/consumequeue.UnitSize)
		if ok && err == nil && u.IsFiller() {
			return
		}
	}
	b.report(f)
}

// keepEnds appends fillers to the queues whose last messages are lost, where their offsets must not be used again. It
// ignores what it cannot read of the source's queues, because a rebuild is the remedy for those.
func (b *builder) keepEnds(ctx context.Context) error {
	part := b.progress.Options.RebuiltPart
	if b.queues == nil || part.From > 0 || part.To > 0 {
		return nil
	}
	var offsets config.ConsumerOffsets
	_ = b.dir.loadTable(&offsets, func(Finding) {})
	_ = b.dir.ApplyBatchOffsets(ctx, &offsets)
	b.deriver.ReadTo, b.log.End = derive.ReadOffsets(&offsets), b.progress.Log.Next
	noted, _, _ := config.LoadIdleQueues[mappedfile.File](b.dir.mapped())
	sources, _, _ := b.dir.queueTree(queueDir, QueueFilter{Topic: part.Topic, Queue: part.Queue}, func(Finding) {})
	for _, source := range sources {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := b.keepEnd(source, noted[config.IdleKey(source.Topic, source.QueueID)]); err != nil {
			return err
		}
	}
	return b.queues.Sync(0)
}

// keepEnd is keepEnds for one queue of the source. noted is its next offset according to the store's note, or 0.
func (b *builder) keepEnd(source QueueFiles, noted int64) error {
	end := int64(0)
	if q := b.queues.Lookup(source.Topic, source.QueueID); q != nil {
		_, end = q.Bounds()
	} else if len(source.Segments) > 0 {
		end = source.Segments[0].Start / consumequeue.UnitSize
	}
	limit := derive.KeptEnd(source.Topic, end, end+derive.MaxHole, b.deriver.ReadTo[source.Topic][source.QueueID])
	units := unitFile{dir: b.dir, segs: source.Segments}
	defer units.close()
	former := end
	for ; former < limit; former++ {
		u, ok, err := units.unit(former)
		if !ok || err != nil || !u.Valid() || !u.IsFiller() && (u.PhysicalOffset < b.log.Start || u.PhysicalOffset >= b.log.End) {
			break
		}
	}
	if former = max(former, min(noted, limit)); former == end {
		return nil
	}
	q, err := b.queues.Ensure(source.Topic, source.QueueID)
	if err != nil {
		return err
	}
	return b.deriver.KeepEnd(q, former)
}
