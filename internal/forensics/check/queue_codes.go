package check

import (
	"context"
	"fmt"
	"path"
	"strconv"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// delayRule is the delay that all units of one delay level share.
type delayRule struct {
	known bool
	delay int64 // ms
}

// delayTolerance defines which delivery times a check accepts besides the computed one.
type delayTolerance struct {
	slack     int64 // see timeSlack
	anyLevels bool  // the caller did not specify the delay levels
}

// compareTagsCode checks the tags code of a unit whose offset and size are correct.
func (c *queueChecker) compareTagsCode(r *read.LogRecord, q *checkedQueue, p derive.Placement, u consumequeue.Unit) error {
	switch {
	case u.TagsCode == p.Unit.TagsCode:
		return nil
	case consumequeue.IsExtAddress(u.TagsCode):
		return c.compareExtension(r, q, p, u)
	}
	delayed := string(p.Topic) == names.ScheduleTopic && message.Lookup(r.Properties, message.PropertyDelay) != nil
	f := finding.Finding{
		Kind: finding.WrongUnit, Severity: finding.Error,
		Expected: fmt.Sprintf("tags code %d", p.Unit.TagsCode), Found: fmt.Sprintf("tags code %d", u.TagsCode),
		Text: fmt.Sprintf("the tags code in unit %d of %s does not match its record at %d", p.QueueOffset, read.QueueName(q.QueueFiles), r.PhysicalOffset),
	}
	switch {
	case delayed && c.plausibleDue(r, q, p, u.TagsCode):
		return nil
	case delayed:
		f.Kind = finding.WrongTime
		f.Expected, f.Found = "delivery at "+finding.Time(p.Unit.TagsCode), "delivery at "+finding.Time(u.TagsCode)
		f.Text = fmt.Sprintf("unit %d of %s: its record at %d was stored at %s", p.QueueOffset, read.QueueName(q.QueueFiles), r.PhysicalOffset, finding.Time(r.StoreTimestamp))
	}
	f = c.atUnit(q, p.QueueOffset, f)
	f.Offset += 12
	c.out.report(f)
	return nil
}

// plausibleDue reports whether a delayed message can be due at t. If the levels are unknown, a unit with a delay
// of whole seconds defines the delay of its level, because the levels may change between two starts.
func (c *queueChecker) plausibleDue(r *read.LogRecord, q *checkedQueue, p derive.Placement, t int64) bool {
	near := c.tolerance.slack
	within := func(diff int64) bool { return -near <= diff && diff <= near }
	delay := t - r.StoreTimestamp
	_, possible := c.deriver.DelayOf(t, r.StoreTimestamp)
	switch {
	case within(t - p.Unit.TagsCode):
		return true
	case !c.tolerance.anyLevels || !possible:
		return false
	case !q.delays.known, delay > 0 && within(delay%1000):
		q.delays = delayRule{true, delay}
		return true
	}
	return within(delay - q.delays.delay)
}

// compareExtension compares the extension unit that a unit points to.
func (c *queueChecker) compareExtension(r *read.LogRecord, q *checkedQueue, p derive.Placement, u consumequeue.Unit) error {
	if q.ext.Tree.FS == nil {
		segs, err := c.dir.ListSegments(path.Join(derive.ExtensionDir, q.Topic, strconv.Itoa(int(q.QueueID))), finding.Ignore)
		if err != nil {
			return err
		}
		q.ext = unitfile.Reader{Tree: c.dir.Tree, Segments: segs, Pool: &c.pool, Window: q.units.Window}
	}
	at := consumequeue.ExtOffset(u.TagsCode)
	e, err := q.ext.ExtUnit(at)
	if err != nil {
		return err
	}
	if e.Size == 0 {
		f := c.atUnit(q, p.QueueOffset, finding.Finding{
			Kind: finding.WrongExt, Severity: finding.Error, Expected: "the address of an extension unit", Found: "address " + strconv.FormatInt(at, 10),
			Text: fmt.Sprintf("unit %d of %s points to a missing extension unit", p.QueueOffset, read.QueueName(q.QueueFiles)),
		})
		f.Offset += 12
		c.out.report(f)
		return nil
	}
	if e.TagsCode == p.Unit.TagsCode && e.StoreTime == r.StoreTimestamp {
		return nil
	}
	f := finding.Finding{
		Kind: finding.WrongExt, Severity: finding.Error, Expected: fmt.Sprintf("tags code %d, store time %d", p.Unit.TagsCode, r.StoreTimestamp),
		Found: fmt.Sprintf("tags code %d, store time %d", e.TagsCode, e.StoreTime),
		Text:  fmt.Sprintf("the extension for unit %d of %s does not match its record at %d", p.QueueOffset, read.QueueName(q.QueueFiles), r.PhysicalOffset),
	}
	f.File, f.Offset = storefs.PlaceIn(q.ext.Segments, at)
	c.out.report(f)
	return nil
}

// followBatch returns a follower for the units of a batch queue.
func (c *queueChecker) followBatch(files read.QueueFiles) *follower[read.QueueUnit] {
	seq := func(yield func(read.QueueUnit, error) bool) {
		c.dir.WalkBatchQueue(context.Background(), files, finding.Ignore, yield)
	}
	return follow(seq, func(u *read.QueueUnit) int64 { return u.Batch.PhysicalOffset }, c.checkStrayBatch)
}

// compareBatch compares the unit of a record in a batch queue.
func (c *queueChecker) compareBatch(q *checkedQueue, r *read.LogRecord) error {
	if q == nil || q.batch == nil {
		c.addAbsent(r, derive.Placement{Topic: r.Topic, QueueID: r.QueueID, QueueOffset: r.QueueOffset})
		return nil
	}
	want := read.BatchUnitOf(r, int64(message.HashMore(0, message.Lookup(r.Properties, message.PropertyTags))))
	q.logged, q.logEnd = true, max(q.logEnd, r.QueueOffset+int64(want.BatchSize))
	ok, err := q.batch.match(r.PhysicalOffset, func(u *read.QueueUnit) {
		have := *u.Batch
		have.CompactedOffset, have.Reserved = want.CompactedOffset, want.Reserved
		if have != want {
			c.out.report(finding.Finding{
				Kind: finding.WrongUnit, Severity: finding.Error, File: u.File, Offset: u.Offset, Expected: batchText(want), Found: batchText(have),
				Text: fmt.Sprintf("unit %d of batch queue %s does not match its record at %d", u.Index, read.QueueName(q.QueueFiles), r.PhysicalOffset),
			})
		}
	})
	if ok || err != nil {
		return err
	}
	if r.QueueOffset >= q.end {
		q.late = q.late.add(r, r.QueueOffset)
		c.loss.of(q.name()).lagging.addRange(r.QueueOffset, r.QueueOffset+int64(want.BatchSize))
		return nil
	}
	c.loss.of(q.name()).notQueued.addRange(r.QueueOffset, r.QueueOffset+int64(want.BatchSize))
	f := finding.Finding{
		Kind: finding.MissingUnits, Severity: finding.Error, File: q.Dir, From: r.QueueOffset, To: r.QueueOffset + int64(want.BatchSize),
		Expected: batchText(want),
		Text:     fmt.Sprintf("the record at %d has no unit in batch queue %s", r.PhysicalOffset, read.QueueName(q.QueueFiles)),
	}
	if next, err := q.batch.front(); next != nil && err == nil {
		f.File, f.Offset = next.File, next.Offset
	}
	c.out.report(f)
	return nil
}

// checkStrayBatch examines a batch unit that matched no record.
func (c *queueChecker) checkStrayBatch(u read.QueueUnit) error {
	at := u.Batch.PhysicalOffset
	if c.log.postpone(at, func() error { return c.checkStrayBatch(u) }) {
		return nil
	}
	f := finding.Finding{Kind: finding.WrongUnit, Severity: finding.Error, File: u.File, Offset: u.Offset, Found: batchText(*u.Batch)}
	rec, err := c.log.recordAt(at)
	ofThisQueue := rec != nil && string(rec.Topic) == u.Topic && rec.QueueID == u.QueueID
	switch {
	case err != nil || at < c.log.stats.LogStart:
		return err
	case ofThisQueue && rec.QueueOffset == u.Batch.BaseOffset && rec.Size == u.Batch.Size:
		return nil
	case c.log.inDamage(at):
		f.Kind, f.Severity, f.Text = finding.UnitOfDamage, finding.Info, fmt.Sprintf("points to %d, where the log is damaged", at)
	case at >= c.log.stats.LogEnd && rec == nil:
		f.Kind, f.Severity, f.Text = finding.UnitBeyond, finding.Warning, fmt.Sprintf("points to %d, past the end of the log", at)
	default:
		f.Text = fmt.Sprintf("unit %d of batch queue %s/%d points to %d, where no record of this queue starts", u.Index, u.Topic, u.QueueID, at)
	}
	if f.Kind != finding.WrongUnit && c.log.complete {
		from, end := u.Offsets()
		c.countDestroyed(names.Queue{Topic: u.Topic, ID: u.QueueID}, from, end, u.Unit)
	}
	c.out.report(f)
	return nil
}

func unitText(u consumequeue.Unit) string {
	if u.IsFiller() {
		return "a filler"
	}
	return fmt.Sprintf("record at %d of %d bytes, tags code %d", u.PhysicalOffset, u.Size, u.TagsCode)
}

func batchText(u consumequeue.BatchUnit) string {
	return fmt.Sprintf("record at %d of %d bytes, tags code %d, stored at %d, queue offsets from %d, %d messages",
		u.PhysicalOffset, u.Size, u.TagsCode, u.StoreTime, u.BaseOffset, u.BatchSize)
}
