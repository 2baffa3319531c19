package assembly

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/lostlog"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// ErrTruncated is rocketstore.ErrTruncated.
var ErrTruncated = errors.New("the log was truncated during the read")

// Truncate is rocketstore.Store.Truncate.
func (s *Store) Truncate(ctx context.Context, offset int64) error {
	c := &truncation{Store: s, offset: offset, last: -1, source: s.reader.Source()}
	defer c.source.Release()
	err := c.run(ctx)
	if err == nil {
		return nil
	}
	if c.begun {
		err = errors.Join(err, s.Abandon())
	}
	return fmt.Errorf("truncate the log at %d: %w", offset, err)
}

// Truncations returns how often [Store.Truncate] has shortened the log since Open. A caller of [Store.ReadRaw] can
// compare it to notice that the bytes it has read may be gone.
func (s *Store) Truncations() int {
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	return len(s.cuts.List)
}

// QueueEnds holds the new ends of the queues that a truncation shortens.
type QueueEnds map[names.Queue]int64

// CutHistory lists the truncations since Open. A truncation holds its lock, and each read holds it for reading.
type CutHistory struct {
	sync.RWMutex
	List   []QueueEnds
	copies inuse.OpenFiles // of snapshots and backups, where their open files cannot be cut
}

// truncation is one call of Truncate.
type truncation struct {
	*Store
	offset         int64
	last, lastTime int64     // physical offset and store time of the last record that stays, or -1 and 0
	unitEnds       QueueEnds // where the units end after the cut
	firstCut       QueueEnds // where the queues continue that lose a message; a gap before it stays
	plan           *cut.Plan
	source         *reader.Source // of the plan
	begun          bool           // files may have changed
}

// run stops everything else that uses the files, and then cuts them in the dispatch goroutine.
func (c *truncation) run(ctx context.Context) error {
	c.closing.Lock()
	defer c.closing.Unlock()
	if err := c.CheckOpenForWriting(); err != nil {
		return err
	}
	if !c.Mode().Holds() || c.opts.Checks.Check != nil {
		return errors.New("the store appends messages by itself: open it with HoldDelayed and without a Checker")
	}
	c.retention.Lock()
	defer c.retention.Unlock()
	end, _, err := c.log.Sync()
	if err != nil || end == c.offset {
		return err
	}
	if err := c.keepBatchWhole(); err != nil {
		return err
	}
	if err := c.findLastRecord(ctx); err != nil {
		return err
	}
	if err := c.makePlan(ctx); err != nil { // before the receipts of jobs expire
		return err
	}
	defer c.cuts.copies.Open()
	if err := c.endCopies(ctx); err != nil {
		return err
	}
	if err := c.unlistLog(c.offset); err != nil {
		return err
	}
	for _, was := range c.plan.Undeleted() {
		if err := c.compactor.Undelete(was); err != nil {
			return fmt.Errorf("the cut makes %s a compacted topic again: %w", was.Topic, err)
		}
	}
	if err := c.jobs.Truncate(ctx, c.apply); err != nil {
		return err
	}
	c.retention.ArmSizeWatch(true)
	c.timers.Export(context.WithoutCancel(ctx))
	return c.checkpoints.write(context.WithoutCancel(ctx))
}

// endCopies makes snapshots and backups close their files. The cut would make their work useless anyway.
func (c *truncation) endCopies(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // Close waits meanwhile
	defer cancel()
	if err := c.cuts.copies.Shut(ctx, ErrTruncated); err != nil {
		return fmt.Errorf("nothing was changed, because a snapshot or the backup still reads; try again later: %w", err)
	}
	return nil
}

// keepBatchWhole refuses an offset inside a batch, or moves it from the first message to the head.
func (c *truncation) keepBatchWhole() error {
	dispatched := c.dispatch.Offset.Load()
	span, err := batchlog.Around(c.log, c.queues.Lookup(names.BatchTopic, batchlog.HeadQueue), dispatched, c.offset)
	switch {
	case reader.IsGone(err):
		return nil
	case span.State == batchlog.None:
		return err
	case c.offset == span.First:
		c.offset = span.Start
		return nil
	}
	return fmt.Errorf("that would leave a part of the batch from %d to %d; cut before it or further on", span.Start, span.End)
}

// findLastRecord finds the record before the offset. It reads the segment from its start, because a body can look like
// a record.
func (c *truncation) findLastRecord(ctx context.Context) error {
	start, end := c.log.Bounds()
	if c.offset == 0 && start == 0 {
		return nil
	}
	if c.offset <= start || c.offset > end {
		return fmt.Errorf("%w: want an offset after %d and up to %d", mappedfile.ErrOutOfRange, start, end)
	}
	size := c.log.SegmentSize()
	r := c.log.NewReader((c.offset - 1) / size * size)
	defer r.Close()
	r.TrustCRC = true
	for r.Offset() < c.offset && ctx.Err() == nil {
		rec, err := r.Next()
		switch {
		case rec == nil && r.Offset() == c.offset, rec != nil && rec.PhysicalOffset == c.offset:
			return nil // after a blank
		case err != nil:
			return err
		case rec == nil || r.Offset() > c.offset:
			return errors.New("no record starts or ends there")
		}
		c.last, c.lastTime = rec.PhysicalOffset, rec.StoreTimestamp
	}
	return ctx.Err()
}

func (c *truncation) apply(ctx context.Context) error {
	c.checkpoints.mu.Lock()
	defer c.checkpoints.mu.Unlock()
	return c.compactor.Pause(ctx, func() error { return c.applyAlone(ctx) })
}

func (c *truncation) applyAlone(ctx context.Context) error {
	c.cuts.Lock()
	defer c.cuts.Unlock()
	err := c.dispatch.RunIdleTask(ctx, func() error {
		if err := c.recordPostponedGaps(); err != nil {
			return err
		}
		if err := c.makePlan(ctx); err != nil {
			return err
		}
		c.begun = true
		err := c.cutFiles(context.WithoutCancel(ctx))
		if err != nil {
			c.log.Queue().Fail(err)       // no checkpoint may vouch for the files now
			c.dispatch.SetLimit(c.offset) // only recovery knows which of the later records get units
		}
		c.cuts.List = append(c.cuts.List, c.unitEnds)
		c.dispatch.Tails.WakeAll()
		return err
	})
	if !c.begun {
		return err
	}
	// The services are restored even after a failed cut, because Undo has dropped what they held.
	c.retention.ForgetTopics()
	if err = errors.Join(err, c.services.each(service.Service.Restore)); err != nil {
		return err
	}
	return c.services.review(context.WithoutCancel(ctx), *c.checkpoints.settled)
}

// recordPostponedGaps enters the gaps into the table that an opening on a full disk has left in memory. The cut goes by the table.
func (c *truncation) recordPostponedGaps() error {
	_, end := c.log.Bounds()
	if !c.postponed.Has(postponed.Fillers) || c.dispatch.Live.Offset() < end {
		return nil
	}
	return c.recordGaps()
}

func (c *truncation) findQueueEnds() error {
	c.unitEnds, c.firstCut = QueueEnds{}, QueueEnds{}
	for q := range c.queues.All() {
		end, reaches, err := firstUnitFrom(q, c.offset)
		if err != nil {
			return err
		}
		if !reaches {
			continue
		}
		name := names.Queue{Topic: q.Topic(), ID: q.ID()}
		first, stored := q.Bounds()
		if end < stored {
			c.firstCut[name] = end
		}
		afterMessage, _, _ := ends.LastMessage(q, end) // RocketMQ misreads a queue that ends with a filler
		c.unitEnds[name] = max(first, afterMessage)
	}
	return nil
}

// saveShortenedEnds saves where the shortened queues continue, if their units will not show that. Until the log is cut, it
// lowers no saved end.
func (c *truncation) saveShortenedEnds(isCut bool) error {
	for q, next := range c.firstCut {
		if next > c.unitEnds[q] {
			c.ends.Raise(q.Topic, q.ID, next)
		}
		if isCut {
			c.ends.Lower(q.Topic, q.ID, next)
		}
	}
	return c.saveEnds()
}

// firstUnitFrom returns the queue offset of the first message at or after a physical offset, if the queue has one.
func firstUnitFrom(q *consumequeue.Queue, physical int64) (at int64, found bool, err error) {
	last := q.MaxPhysical()
	if last >= 0 && last <= physical {
		return 0, false, nil
	}
	at, err = q.MinFor(physical) // unlike MaxPhysical, it reports an unreadable file
	_, end := q.Bounds()
	return at, last >= 0 || at < end, err
}

// cutFiles cuts the log last. Until then, recovery can rebuild everything that the earlier steps remove.
func (c *truncation) cutFiles(ctx context.Context) error {
	if err := c.withdrawCheckpoint(); err != nil { // first, so that an opening finds the work again that the next steps take back
		return err
	}
	if err := c.saveShortenedEnds(false); err != nil {
		return err
	}
	if err := c.takeBack(); err != nil {
		return err
	}
	for q := range c.queues.All() {
		if end, ok := c.unitEnds[names.Queue{Topic: q.Topic(), ID: q.ID()}]; ok {
			if err := q.TruncateAfter(end); err != nil {
				return err
			}
		}
	}
	if err := c.dispatch.Rewind(ctx, c.offset, c.last, c.lastTime); err != nil {
		return err
	}
	if c.report.LastRecord >= c.offset {
		c.report.LastRecord = c.last
	}
	c.resetSequences()
	if err := c.log.TruncateLive(c.offset, c.lastTime); err != nil {
		return err
	}
	if err := c.saveShortenedEnds(true); err != nil {
		return err
	}
	start, _ := c.log.Bounds()
	if err := derive.EditDeletions(c.fsys, func(d *derive.Deletions) bool { return d.Limit(start, c.offset) }); err != nil {
		return err
	}
	if err := c.writeFillers(nil); err != nil { // a queue may have only the fillers before its first message left
		return err
	}
	return c.recordGaps() // a queue without files gets the bounds that an opening would give it; a checkpoint counts those
}

// withdrawCheckpoint makes a recovery compare the whole log with the derived files.
func (c *truncation) withdrawCheckpoint() error {
	c.checkpoints.last = recovery.Checkpoint{}
	c.checkpoints.settled = new(min(c.settledUpTo(c.offset), progress.Recent(c.offset, c.log.SegmentSize())))
	if err := recovery.WriteCheckpoint(c.fsys, c.checkpoints.last, filePerm); err != nil {
		return err
	}
	if c.offset == 0 {
		c.writer.Empty.Store(true)
		if err := lostlog.Unmark(c.fsys); err != nil {
			return err
		}
	}
	if err := c.saveMarker(&derive.Positions{LogEnd: -1, LastRecord: -1, Dispatched: min(c.offset, c.dispatch.Live.Offset())}); err != nil {
		return err
	}
	return c.postponed.RunThrough(postponed.Marker)
}

// resetSequences makes the next put take its queue offset or transaction number from the shortened files.
func (c *truncation) resetSequences() {
	c.log.Hold(func() {
		for q := range c.queues.All() {
			_, end := q.Bounds()
			q.SetNext(max(end, c.nextOf(names.Queue{Topic: q.Topic(), ID: q.ID()})))
		}
		if c.tx != nil {
			c.writer.Numbers.Next = c.tx.States.Next()
		}
	})
	c.writer.Recount() // the records that the limit holds back count too
}
