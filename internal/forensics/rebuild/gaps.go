package rebuild

import (
	"context"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

// reportOfQueues reports a finding of the queue sink. A gap for which the source already has a filler or a claim is no new loss.
func (b *builder) reportOfQueues(f finding.Finding) {
	if id, err := strconv.ParseInt(path.Base(f.File), 10, 32); err == nil && f.Kind == kinds.Hole {
		topic := path.Base(path.Dir(f.File))
		u, ok, err := b.dir.UnitAt(topic, int32(id), f.Offset/consumequeue.UnitSize)
		inSource := ok && err == nil
		if inSource && (u.IsFiller() || b.claimed(b.queues.Lookup(topic, int32(id)), u.Unit)) {
			return
		}
	}
	if f.Kind == kinds.FalseClaim { // the result is right
		return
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
	_ = b.dir.LoadTable(&offsets, finding.Ignore)
	_ = b.dir.ApplyBatchOffsets(ctx, &offsets)
	b.deriver.ReadTo, b.log.End = derive.ReadOffsets(&offsets), b.progress.Log.Next
	saved := b.dir.Ends()
	sources, _, _ := b.dir.QueueTree(derive.QueueDir, read.QueueFilter{Topic: part.Topic, Queue: part.Queue}, finding.Ignore)
	for _, source := range sources {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := b.keepLastExpired(ctx, source); err != nil {
			return err
		}
		if err := b.keepEnd(source, saved.Next(source.Topic, source.QueueID)); err != nil {
			return err
		}
	}
	return b.queues.Sync(0)
}

// keepLastExpired copies the last unit of a queue whose messages have all expired. Without it RocketMQ would restart the queue at 0.
func (b *builder) keepLastExpired(ctx context.Context, source read.QueueFiles) error {
	if b.log.Start == 0 || b.queues.Lookup(source.Topic, source.QueueID) != nil || consumequeue.CheckName(source.Topic, source.QueueID) != nil {
		return nil
	}
	var last read.QueueUnit
	for u, err := range b.dir.Queues(ctx, read.QueueFilter{Topic: source.Topic, Queue: &source.QueueID}, finding.Ignore) {
		if err != nil || u.Batch != nil {
			continue
		}
		isMessage := u.Valid() && !u.IsFiller()
		expired := u.End() <= b.log.Start
		if isMessage && expired && derive.InRange(u.Index) {
			last = u
		}
	}
	if !last.Valid() || ctx.Err() != nil {
		return ctx.Err()
	}
	q, err := b.queues.Ensure(source.Topic, source.QueueID)
	if err != nil {
		return err
	}
	return q.Append(last.Index, last.Unit)
}

// keepEnd is keepEnds for one queue of the source. savedEnd is the next offset that the store has saved for it, or 0.
func (b *builder) keepEnd(source read.QueueFiles, savedEnd int64) error {
	end := int64(0)
	if q := b.queues.Lookup(source.Topic, source.QueueID); q != nil {
		_, end = q.Bounds()
	} else if len(source.Segments) > 0 {
		end = source.Segments[0].Start / consumequeue.UnitSize
	}
	limit := ends.KeptEnd(source.Topic, end, end+derive.MaxFillerRun, b.deriver.ReadTo[source.Topic][source.QueueID])
	units := b.dir.UnitReader(source.Segments)
	defer units.Close()
	former := end
	for ; former < limit; former++ {
		u, ok, err := units.Unit(former)
		if !ok || err != nil || !u.Valid() {
			break
		}
		pointsIntoLog := b.log.Start <= u.PhysicalOffset && u.PhysicalOffset < b.log.End
		if !u.IsFiller() && !pointsIntoLog {
			break
		}
	}
	if former = max(former, min(savedEnd, limit)); former == end {
		return nil
	}
	q, err := b.queues.Ensure(source.Topic, source.QueueID)
	if err != nil {
		return err
	}
	return b.deriver.KeepEnd(q, former)
}
