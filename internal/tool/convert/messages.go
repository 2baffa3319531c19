package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/moved"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// maxMappedQueues limits the queue segments that are open at a time.
const maxMappedQueues = 8192

// writeMessages writes the log, the queues, the index and the checkpoint.
func (c *conversion) writeMessages(ctx context.Context) (err error) {
	log := &logWriter{fsys: c.target, segmentSize: c.sizes.CommitLog, next: c.logStart, last: -1, reserved: map[int64]int64{}}
	defer func() { err = errors.Join(err, log.close()) }()
	if c.report.Moved {
		log.next = roundUp(c.logEnd, log.segmentSize)
		if log.table, err = create(c.target, moved.File); err != nil {
			return err
		}
	}
	log.limit = log.next
	start := log.next
	c.deriver.Log = func() ends.LogShape {
		return ends.LogShape{Start: start, End: log.next, SegmentSize: log.segmentSize}
	}
	if err := log.roll(); err != nil {
		return err
	}
	queues, err := consumequeue.OpenTable(c.target, recovery.QueueDir, &consumequeue.Options{
		SegmentSize: cmp.Or(c.opts.QueueSegmentSize, c.sizes.Queue), MaxHole: derive.MaxFillerRun, Budget: mappedfile.FitBudget(maxMappedQueues, nil),
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, queues.Close()) }()
	if c.sizes.Queue != queues.SegmentSize() {
		c.sizes.Queue = queues.SegmentSize()
		c.notef("a real broker needs mappedFileSizeConsumeQueue=%d for the new queue files (see --queue-segment-size)", c.sizes.Queue)
	}
	keys, err := index.Open(c.target, recovery.IndexDir, &index.Options{Slots: c.sizes.IndexSlots, Entries: c.sizes.IndexEntries, Dialect: c.rules})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, keys.Close()) }()
	if err := c.copyRecords(ctx, log, queues, recovery.NewIndexSink(keys, c.deriver, 0)); err != nil {
		return err
	}
	for _, q := range c.queues {
		if q.newEnd > 0 {
			c.report.Queues++
		}
	}
	c.compareQueues(ctx, queues)
	c.clean = ownfile.CleanStop{
		LogEnd: log.next, Dispatched: log.next, LastRecord: log.last, Fingerprint: recovery.Fingerprint(queues, keys, nil),
	}
	if err := queues.Sync(0); err != nil {
		return err
	}
	return c.deleted.Save(c.target)
}

func (c *conversion) copyRecords(ctx context.Context, log *logWriter, queues *consumequeue.Table, keys recovery.Sink) error {
	var record commitlog.Record
	var derived derive.Derived
	var lastTime int64
	var foreign halves.Foreign
	place := func(p derive.Placement) error { return c.appendUnit(queues, p, &record) }
	for r, err := range c.source.Log(ctx, read.LogRange{}, finding.Ignore) {
		if err != nil {
			return err
		}
		if !c.keeps(&r) {
			if read.IsKept(&r) {
				log.reserveRow(r.PhysicalOffset)
			}
			continue
		}
		c.dropHiddenClaims(&r)
		foreign.Fold(&r.Record)
		record, lastTime = r.Record, max(lastTime, r.StoreTimestamp)
		c.deriver.Derive(&record, &derived) // before the move: stored delivery times are matched by the old offset
		c.closeUp(&record)
		err = log.append(&record)
		if err == nil {
			err = derived.Units(&record, place)
		}
		if err == nil {
			err = keys.Apply(&record)
		}
		if err != nil {
			return fmt.Errorf("record at %d: %w", r.PhysicalOffset, err)
		}
	}
	if err := c.keepExpiredQueues(queues); err != nil {
		return err
	}
	if err := c.keepEnds(queues); err != nil {
		return err
	}
	add := func(m *message.Message) (err error) {
		if record, err = c.appendMessage(log, m); err != nil {
			return err
		}
		if err := c.deriver.Units(&record, place); err != nil {
			return err
		}
		return keys.Apply(&record)
	}
	if err := c.addKept(ctx, log, add); err != nil {
		return err
	}
	if err := c.parkJobs(log, add); err != nil {
		return err
	}
	if err := c.addJobs(add); err != nil {
		return err
	}
	if err := c.addTransactions(&foreign, add); err != nil {
		return err
	}
	if err := keys.Sync(ctx); err != nil {
		return err
	}
	done := recovery.Checkpoint{Physic: lastTime, Logics: lastTime, Index: lastTime, Dispatched: derive.InCheckpoint(c.rules, log.next)}
	return recovery.WriteCheckpoint(c.target, done, fileMode)
}

// nextPlace returns the place that appendMessage will give a message. A queue whose files have expired continues at its saved end.
func (c *conversion) nextPlace(m *message.Message) place {
	at := c.queueEnd(m.Topic, m.QueueID)
	if at == 0 {
		at = c.source.Ends().Next(m.Topic, m.QueueID)
	}
	return place{names.Queue{Topic: m.Topic, ID: m.QueueID}, at}
}

// appendMessage writes a record that the source lacks. It gets the store time and the host of the one before, and a seal
// unless that one has the CRC property.
func (c *conversion) appendMessage(log *logWriter, m *message.Message) (commitlog.Record, error) {
	last, _ := commitlog.Decode(log.buf) // an empty log gives zeros
	_, _, withCRC := commitlog.PropertyCRC(log.buf)
	b, err := commitlog.AppendMessageAt(nil, m, c.rules, &last.StoreHost)
	if err == nil && withCRC {
		b, err = commitlog.ReservePropertyCRC(b, 0)
	} else if err == nil && int64(len(b)+1+commitlog.SealSize+commitlog.BlankSize) <= log.segmentSize {
		b = commitlog.ReserveSeal(b, 0)
	}
	r, invalid := commitlog.Decode(b)
	if err = cmp.Or(err, invalid); err != nil {
		return r, err
	}
	r.QueueOffset, r.StoreTimestamp = c.nextPlace(m).at, cmp.Or(last.StoreTimestamp, m.BornTimestamp)
	c.added++
	err = log.appendNew(&r)
	return r, err
}

// appendUnit appends the unit of a source record. r is that record at its new place.
func (c *conversion) appendUnit(queues *consumequeue.Table, p derive.Placement, r *commitlog.Record) (err error) {
	source := c.queue(p.Topic, p.QueueID)
	if source.batch {
		return nil
	}
	hidden := c.isHidden(p)
	if hidden && p.QueueOffset == source.end-1 { // its old unit would contradict the moved record
		source.last = consumequeue.Filler()
	}
	if hidden || p.Unit.PhysicalOffset < source.deletedBefore {
		c.deleted.AddQueue(names.Queue{Topic: string(p.Topic), ID: p.QueueID}, r.PhysicalOffset, r.StoreTimestamp)
		return nil
	}
	q := queues.LookupBytes(p.Topic, p.QueueID)
	moved, own := p, derive.IsOwn(r, string(p.Topic), p.QueueID)
	moved.Unit.PhysicalOffset = r.PhysicalOffset
	if !own && !derive.Honours(c.deriver, q, moved) {
		return nil
	}
	if own && source.ownEnd <= p.QueueOffset && p.QueueOffset < source.newEnd {
		taken, err := derive.Reclaim(c.deriver, q, moved, func(at int64, _ consumequeue.Unit) bool { return at >= source.ownEnd })
		if taken || err != nil {
			_, source.newEnd = q.Bounds()
			source.ownEnd, source.lastPlaced = p.QueueOffset+1, p.Unit.End()
			return err
		}
	}
	if q == nil {
		if q, err = queues.Ensure(string(p.Topic), p.QueueID); err != nil && !errors.Is(err, consumequeue.ErrName) {
			return err
		}
	}
	isFree := err == nil && derive.InRange(p.QueueOffset) && p.QueueOffset >= source.newEnd
	fits := isFree && (source.newEnd <= 0 || c.deriver.Believes(p, source.newEnd, source.lastPlaced))
	if !fits {
		c.lostf("the record at %d is copied but not queued: offset %d of %s/%d is taken or impossible",
			p.Unit.PhysicalOffset, p.QueueOffset, p.Topic, p.QueueID)
		return nil
	}
	source.newEnd, source.lastPlaced = p.QueueOffset+1, p.Unit.End()
	if own {
		source.ownEnd = source.newEnd
	}
	return c.deriver.AppendUnit(q, p.QueueOffset, moved.Unit)
}

// keepExpiredQueues copies the last unit of each queue whose records have all expired, so that its offsets continue.
func (c *conversion) keepExpiredQueues(queues *consumequeue.Table) error {
	for id, source := range c.queues {
		if source.newEnd == 0 && source.end > 0 && !source.batch && source.last.PhysicalOffset < c.logStart {
			last, before := source.last, consumequeue.Filler()
			if last.IsFiller() { // a plain filler misleads RocketMQ unless a message follows
				last = consumequeue.FillerAt(c.deriver.Shape().Start-1, 1)
				before = last
			}
			q, err := queues.Ensure(id.Topic, id.ID)
			if err == nil {
				err = q.AppendAfterGap(source.end-1, before, last)
			}
			if err != nil {
				return err
			}
			source.newEnd = source.end
		}
	}
	return nil
}

// keepEnds appends fillers to the queues whose last messages are lost, where their offsets must not be used again.
func (c *conversion) keepEnds(queues *consumequeue.Table) error {
	c.deriver.ReadTo = derive.ReadOffsets(&c.offsets)
	for id, source := range c.queues {
		if source.batch || source.end <= source.newEnd || source.deletedBefore > 0 || source.last.PhysicalOffset >= c.keepBefore {
			continue
		}
		q, err := queues.Ensure(id.Topic, id.ID)
		if err == nil {
			err = c.deriver.KeepEnd(q, source.end)
			_, source.newEnd = q.Bounds()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
