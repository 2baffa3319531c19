package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// ErrTruncated ends a loop over records that [Store.Truncate] may have removed.
var ErrTruncated = errors.New("the log was truncated during the read")

// Truncate durably ends the log at a physical offset where a record starts or ends. Later messages leave queues and
// index, and their queue offsets are used again. Transactions that ended later are open again. Consumer and delay
// offsets fall to the new ends of their queues. A delayed message whose delivery is removed is not delivered again,
// unless you call [Store.SetDelayOffset].
//
// The store needs [Options].HoldDelayed and no Checker. Do not append or use transactions during the call. Readers may
// continue: they wait, and borrowed records stay valid. Truncate copies one segment, and rebuilds each index file that
// has a removed key.
//
// After a crash during the call, the store is consistent and ends at or after offset: call Truncate again. If a write
// fails, the store stops as after [Store.Abandon]. ctx applies only until the first change.
func (s *Store) Truncate(ctx context.Context, offset int64) error {
	c := &cut{Store: s, offset: offset, last: -1}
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
func (s *Store) Truncations() int { return len(s.feed.cuts.all()) }

// queueEnds holds the new ends of the queues that a truncation shortens.
type queueEnds map[queueKey]int64

// cutHistory lists the truncations since Open. A truncation holds its lock, and each read holds it for reading.
type cutHistory struct {
	sync.RWMutex
	list []queueEnds
}

func (h *cutHistory) all() []queueEnds {
	h.RLock()
	defer h.RUnlock()
	return h.list
}

// cut is one call of Truncate.
type cut struct {
	*Store
	offset         int64
	last, lastTime int64 // physical offset and store time of the last record that stays, or -1 and 0
	ends           queueEnds
	begun          bool // files may have changed
}

// run stops everything else that uses the files, and then cuts them in the dispatch goroutine.
func (c *cut) run(ctx context.Context) error {
	c.closing.Lock()
	defer c.closing.Unlock()
	if err := c.checkOpenForWriting(); err != nil {
		return err
	}
	if !c.opts.HoldDelayed || c.opts.Checks.Checker != nil {
		return errors.New("the store appends messages by itself: open it with HoldDelayed and without a Checker")
	}
	c.retention.mu.Lock()
	defer c.retention.mu.Unlock()
	end, _, err := c.log.Sync()
	if err != nil || end == c.offset {
		return err
	}
	if err := c.findLastRecord(ctx); err != nil {
		return err
	}
	if err := c.apply(ctx); err != nil {
		return err
	}
	c.retention.armSizeWatch(true)
	return c.checkpoints.write(context.WithoutCancel(ctx))
}

// findLastRecord finds the record before the offset. It reads the segment from its start, because a body can look like
// a record.
func (c *cut) findLastRecord(ctx context.Context) error {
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

func (c *cut) apply(ctx context.Context) error {
	locks := []sync.Locker{&c.checkpoints.mu, &c.feed.cuts}
	if e, ok := c.engine.(*halfEngine); ok {
		locks = append(locks, &e.reading)
	}
	for _, l := range locks {
		l.Lock()
		defer l.Unlock()
	}
	return c.dispatch.submit(ctx, c.dispatch.idleJobs, func() error {
		if err := c.findQueueEnds(); err != nil {
			return err
		}
		c.begun = true
		err := c.cutFiles(context.WithoutCancel(ctx))
		if err != nil {
			c.log.Queue().Fail(err) // no checkpoint may vouch for the files now
		}
		c.feed.cuts.list = append(c.feed.cuts.list, c.ends)
		c.dispatch.tails.wakeAll()
		return err
	})
}

func (c *cut) findQueueEnds() error {
	c.ends = queueEnds{}
	for q := range c.queues.All() {
		end, reaches, err := firstUnitFrom(q, c.offset)
		if err != nil {
			return err
		}
		if !reaches {
			continue
		}
		for first, _ := q.Bounds(); end > first; end-- { // RocketMQ misreads a queue that ends with a filler
			if u, err := q.Get(end - 1); err != nil || !u.IsFiller() {
				break
			}
		}
		c.ends[queueKey{q.Topic(), q.ID()}] = end
	}
	return nil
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
func (c *cut) cutFiles(ctx context.Context) error {
	c.lowerProgress()
	if err := errors.Join(c.progress.Save(c.fsys, c.log), c.withdrawCheckpoint()); err != nil {
		return err
	}
	for q := range c.queues.All() {
		if end, ok := c.ends[queueKey{q.Topic(), q.ID()}]; ok {
			if err := q.TruncateAfter(end); err != nil {
				return err
			}
		}
	}
	d := c.dispatch
	if err := d.live.Rewind(ctx, c.log, c.offset, c.last, c.lastTime); err != nil {
		return err
	}
	d.offset.Store(d.live.Offset())
	d.tornEnd.Store(0)
	if c.report.LastRecord >= c.offset {
		c.report.LastRecord = c.last
	}
	c.resetSequences()
	if err := c.log.TruncateLive(c.offset, c.lastTime); err != nil {
		return err
	}
	return c.endQueues(nil) // a queue may have only the fillers before its first message left
}

// withdrawCheckpoint makes a recovery compare the whole log with the derived files.
func (c *cut) withdrawCheckpoint() error {
	c.checkpoints.last = recovery.Checkpoint{}
	if err := recovery.WriteCheckpoint(c.fsys, c.checkpoints.last, filePerm); err != nil {
		return err
	}
	return c.saveMarker(&recovery.Hint{LogEnd: -1, LastRecord: -1, Dispatched: min(c.offset, c.dispatch.live.Offset())})
}

// endOf returns where a queue ends after the cut.
func (c *cut) endOf(k queueKey) int64 {
	if end, ok := c.ends[k]; ok {
		return end
	}
	_, end := bounds(c.queues.Lookup(k.topic, k.id))
	return end
}

// lowerProgress lowers the offsets of groups, delay levels and transactions to the new ends of their queues.
func (c *cut) lowerProgress() {
	for _, p := range c.progress.List() {
		if k := (queueKey{p.Topic, p.QueueID}); p.Offset > c.endOf(k) {
			c.progress.SetOffset(p.Topic, p.Group, p.QueueID, c.endOf(k))
		}
	}
	for q := range c.queues.Queues(systopic.Schedule) {
		level, end := int(q.ID())+1, c.endOf(queueKey{q.Topic(), q.ID()})
		if p := c.progress.Delay(level); max(p.Offset, p.After.Next) > end {
			c.progress.SetDelay(progress.Delay{Level: level, Offset: min(p.Offset, end)})
		}
	}
	if e, ok := c.engine.(*halfEngine); ok {
		c.reopenHalves(e)
	}
}

// reopenHalves makes the engine read its two topics again, from the first half message whose end or later copy is cut.
func (c *cut) reopenHalves(e *halfEngine) {
	halves, ops := c.queues.Lookup(HalfTopicName, 0), c.queues.Lookup(OpTopicName, 0)
	storedHalf, _ := c.progress.Offset(HalfTopicName, TransactionGroup, 0)
	op, _ := c.progress.Offset(OpTopicName, TransactionGroup, 0)
	firstHalf, _ := bounds(halves)
	firstOp, _ := bounds(ops)
	half := max(firstHalf, c.firstReopened(storedHalf))
	if half < storedHalf {
		op = firstOp
		c.progress.NoteOffset(HalfTopicName, TransactionGroup, 0, half)
		c.progress.NoteOffset(OpTopicName, TransactionGroup, 0, op)
	}
	e.pendingEnd = 0
	e.set.restart(half, max(op, firstOp))
}

// firstReopened returns the lowest number of a half message that the cut opens again, but at most lowest.
func (c *cut) firstReopened(lowest int64) int64 {
	r := c.log.NewReader(c.offset)
	defer r.Close()
	visit := func(rec *commitlog.Record) {
		switch string(rec.Topic) {
		case OpTopicName:
			for _, number := range opNumbers(rec) {
				lowest = min(lowest, number)
			}
		case HalfTopicName:
			if h := halfOf(rec); h.Checks > 0 || h.first >= 0 {
				lowest = min(lowest, h.first) // -1 if the copy does not name its original
			}
		case GiveUpTopicName:
			lowest = 0
		}
	}
	for lowest > 0 {
		rec, err := r.Next()
		if rec == nil && err == nil {
			return lowest
		}
		if err != nil || r.Guard(func() error { visit(rec); return nil }) != nil {
			break // the damaged part may end any transaction
		}
	}
	return 0
}

// restart empties the set, which then reads the two topics from the given queue offsets on.
func (s *halfSet) restart(halves, ops int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open.Clear(false)
	clear(s.byKey)
	clear(s.byAt)
	clear(s.byFirst)
	clear(s.ends)
	clear(s.ownHalf)
	clear(s.ownOps)
	s.loaded, s.readHalf, s.readOps, s.buckets, s.unreadable = false, halves, ops, nil, nil
}

// resetSequences makes the next put take its queue offset or transaction number from the shortened files.
func (c *cut) resetSequences() {
	c.log.Hold(func() {
		for q := range c.queues.All() {
			_, end := q.Bounds()
			q.SetNext(max(end, c.retention.idle[config.IdleKey(q.Topic(), q.ID())]))
		}
		if e, ok := c.engine.(*stateEngine); ok {
			e.numbers.next = c.tx.States.Next()
			e.claims = claims{taken: make(map[int64]struct{})}
		}
	})
	c.feed.received.Add(1) // the records that the limit holds back count too
}
