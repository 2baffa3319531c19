package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// sourceQueue is what the source's units and records show of one queue.
type sourceQueue struct {
	end        int64             // queue offset after the last unit; 0 without units
	last       consumequeue.Unit // the last unit
	head       int64             // physical offset in the unit at queue offset 0, or 0
	lastRecord int64             // physical offset after the queue's last record
	batch      bool
	// Records before this physical offset get no unit, because their topic was deleted.
	deletedBefore int64
	nextKept      int64 // queue offset in the result of the next kept record that closes up

	newEnd     int64 // queue offset after the last unit in the result
	ownEnd     int64 // newEnd without the claims at the end
	lastPlaced int64 // physical offset in the source after the record of that unit
}

func (c *conversion) queue(topic []byte, id int32) *sourceQueue {
	q := c.queues[names.Queue{Topic: string(topic), ID: id}]
	if q == nil {
		q = &sourceQueue{}
		c.queues[names.Queue{Topic: string(topic), ID: id}] = q
	}
	return q
}

// plan reads the source and decides what the result will hold. It writes nothing.
func (c *conversion) plan(ctx context.Context) (err error) {
	if c.kept, err = c.source.Kept(); err != nil {
		return keptError(err)
	}
	if c.rules, err = c.chooseDialect(); err != nil {
		return err
	}
	c.report.Dialect = c.rules.Name
	if c.layout, err = c.source.Layout(); err != nil {
		return err
	}
	segments, _, err := c.source.Segments(finding.Ignore)
	if err != nil {
		return err
	}
	if c.sizes, _ = c.source.Sizes(); len(segments) == 0 || c.sizes.CommitLog == 0 { // other sizes have defaults
		return errors.New("the commit log has no segments; if it is in other directories, name them with --commitlog")
	}
	c.readMarker()
	c.logStart, c.logEnd = segments[0].Start, segments[len(segments)-1].End()
	if err := c.planUncommitted(); err != nil {
		return err
	}
	_, _ = config.Load(c.source.Mapped(), &c.offsets) // writeSettings reports errors
	if err := c.source.ApplyBatchOffsets(ctx, &c.offsets); err != nil {
		return err
	}
	dispatched := c.surveyQueues(ctx)
	if err := finding.RunSteps(ctx, c.planKept, c.surveyLog); err != nil {
		return err
	}
	c.findDeletedQueues(dispatched)
	if _, missing := c.source.MissingLog(ctx); missing {
		c.lostf("the source's commit log has no record; if the log is in other directories, name them with --commitlog")
	}
	if !c.source.Clean() {
		c.notef("the source was not stopped cleanly; if its broker still runs, stop it and convert again")
	}
	if c.report.Moved {
		c.notef("physical offsets have changed: rocketstore still finds old offset message ids, a real broker does not")
	}
	return nil
}

// chooseDialect returns the rules of the result.
func (c *conversion) chooseDialect() (*dialect.Dialect, error) {
	own, v31 := c.deriver.Dialect, dialect.V31().Name
	name := cmp.Or(c.opts.Dialect, own.Name)
	switch {
	case own.Name == v31 && !c.source.Exists(layout.KeptList):
		return nil, errors.New("a 3.1 store is already plain; use storectl export and import to move its messages to a later line")
	case name == own.Name:
		return own, nil // with the additions of 5.5
	case own.Name == v31:
		return nil, fmt.Errorf("dialect %q: a 3.1 store keeps its line; use storectl export and import to move its messages to a later one", name)
	}
	rules, err := dialect.Parse(name)
	if err != nil || rules.Name == v31 {
		return nil, fmt.Errorf("dialect %q: want 4.9 or 5.3", name)
	}
	return rules, nil
}

// readMarker loads the source's marker. It has the sizes of files that are missing or cut short.
func (c *conversion) readMarker() {
	fsys := mappedfile.IOFS(c.source.FS)
	marker, err := ownfile.LoadMarker(fsys)
	if err != nil {
		return
	}
	c.marker = *marker
	if id, err := derive.Identify(fsys); err == nil { // the surveys report unreadable files
		c.marker = derive.Sized(id, c.marker)
	}
	c.sizes.Queue = cmp.Or(c.marker.QueueSegmentSize, c.sizes.Queue)
	c.sizes.IndexSlots, c.sizes.IndexEntries = cmp.Or(c.marker.IndexSlots, c.sizes.IndexSlots), cmp.Or(c.marker.IndexEntries, c.sizes.IndexEntries)
}

func (c *conversion) planUncommitted() error {
	c.keepBefore = math.MaxInt64
	switch n := c.layout.Uncommitted; {
	case n == 0:
	case !c.opts.DropUncommitted:
		c.notef("uncommitted DLedger entries kept: %d. They follow the saved committed index, which is up to 3 seconds old, so "+
			"they may have been acknowledged. If another member went on as leader, convert its store, or use --uncommitted drop", n)
	case c.layout.CommittedEnd == 0:
		return fmt.Errorf("%s/checkpoint names no committed entry of this log, so all would be dropped; use --uncommitted keep", c.layout.DLedger)
	default:
		c.keepBefore = c.layout.CommittedEnd
		c.notef("uncommitted DLedger entries dropped on request: %d, from physical offset %d on. Some may have been acknowledged", n, c.keepBefore)
	}
	return nil
}

// surveyQueues reads the source's units. It returns the physical offset up to which they are known to be complete.
func (c *conversion) surveyQueues(ctx context.Context) (dispatched int64) {
	c.queues = make(map[names.Queue]*sourceQueue)
	complete := true
	notCompared := func(why any) {
		complete = false
		c.lostf("the source's queues could not be compared in full, and were rebuilt from the log alone: %v", why)
	}
	for u, err := range c.source.Queues(ctx, read.QueueFilter{}, func(f finding.Finding) {
		if f.Kind == finding.NotRead {
			notCompared(f.Text)
		}
		c.reportForeign(f)
	}) {
		if err != nil {
			notCompared(err)
			continue
		}
		q := c.queue([]byte(u.Topic), u.QueueID)
		q.end, q.last, q.batch = u.Index+1, u.Unit, u.Batch != nil
		if u.Index == 0 && !u.IsFiller() {
			q.head = u.PhysicalOffset
		}
		dispatched = max(dispatched, u.PhysicalOffset)
	}
	if !complete {
		return 0
	}
	return dispatched
}

// keeps reports whether a record goes into the result in its order.
func (c *conversion) keeps(r *read.LogRecord) bool {
	targetReadsIt := r.Magic != commitlog.MagicV2 || c.targetIs5()
	return r.Damaged == "" && r.PhysicalOffset < c.keepBefore && targetReadsIt && !c.leavesPlace(r)
}

// surveyLog lists the records that cannot be kept, and finds out whether the others can stay at their offsets.
func (c *conversion) surveyLog(ctx context.Context) error {
	next := c.logStart
	c.report.Moved = c.logStart%c.sizes.CommitLog != 0 || !c.kept.IsEmpty()
	batches, isDeleted := c.source.BatchFinder(), c.source.Deleted(c.reportLogFinding).Has
	defer batches.Close()
	for r, err := range c.source.Log(ctx, read.LogRange{}, c.reportLogFinding) {
		if err = cmp.Or(c.keptDamage, err); err != nil {
			return err
		}
		if b, err := batches.Of(&r); err != nil {
			return err
		} else if b.State == read.BatchUnfinished && b.Start < c.keepBefore {
			c.keepBefore = b.Start
			c.notef("the %v is left out, as opening the source would cut it", b)
		}
		if !c.keeps(&r) {
			if r.Damaged == "" && r.PhysicalOffset < c.keepBefore && !c.leavesPlace(&r) {
				c.lostf("the messages of topic %s: 4.9 cannot read records of version 2", r.Topic)
			}
			continue
		}
		if r.PhysicalOffset != next && r.PhysicalOffset != roundUp(next, c.sizes.CommitLog) {
			c.report.Moved = true
		}
		next = r.PhysicalOffset + int64(r.Size)
		c.report.Records++
		if name := message.Lookup(r.Properties, message.PropertyCluster); len(name) > 0 {
			c.cluster = append(c.cluster[:0], name...)
		}
		if isDeleted(ctx, &r.Record) {
			c.queue(r.Topic, r.QueueID).deletedBefore = next
		}
		if err := c.deriver.Units(&r.Record, c.surveyUnit); err != nil {
			return err
		}
	}
	return c.keptDamage
}

func roundUp(n, size int64) int64 { return (n + size - 1) / size * size }

func (c *conversion) reportLogFinding(f finding.Finding) {
	switch {
	case f.Kind == finding.BadKeptFile:
		c.keptDamage = cmp.Or(c.keptDamage, keptError(fmt.Errorf("%s: offset %d: %s", f.File, f.Offset, f.Text)))
	case f.Kind == finding.Gap:
		c.lostf("%s; if the log has more directories, name them all with --commitlog", f.Text)
	case f.Kind == finding.ForeignFile:
		c.reportForeign(f)
	case f.Severity == finding.Error || f.Kind == finding.EmptyLog:
		c.lostf("%s: offset %d: %s", f.File, f.Offset, f.Text)
	}
}

func (c *conversion) surveyUnit(p derive.Placement) error {
	q := c.queue(p.Topic, p.QueueID)
	if p.QueueOffset == 0 && p.Unit.PhysicalOffset == q.head && names.IsLight(string(p.Topic)) { // RocketMQ has deleted any earlier units
		q.deletedBefore = q.lastRecord
	}
	if p.Unit.PhysicalOffset < c.logStart && closesUp(string(p.Topic)) {
		q.nextKept--
	}
	q.lastRecord = p.Unit.End()
	return nil
}

// findDeletedQueues reports the deleted topics. RocksDB verifies its files, so a queue that is missing there is deleted too.
func (c *conversion) findDeletedQueues(dispatched int64) {
	deleted := make(map[string]int64)
	for id, q := range c.queues {
		if q.end == 0 && c.layout.RocksDBQueues && q.lastRecord <= dispatched {
			q.deletedBefore = q.lastRecord
		}
		deleted[id.Topic] = max(deleted[id.Topic], q.deletedBefore)
	}
	for _, topic := range slices.Sorted(maps.Keys(deleted)) {
		if deleted[topic] > 0 {
			c.notef("topic %s was deleted; its earlier records stay in the log without queue units, as in the source", topic)
		}
	}
}
