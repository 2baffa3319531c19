package check

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// finish reports the records and units that remain unmatched after the log scan.
func (c *queueChecker) finish(ctx context.Context) error {
	for _, topic := range slices.Sorted(maps.Keys(c.byTopic)) {
		ids := c.byTopic[topic]
		for _, id := range slices.Sorted(maps.Keys(ids)) {
			err := c.finishQueue(ctx, ids[id])
			ids[id].units.Close()
			ids[id].ext.Close()
			if err := c.out.handleError(ctx, err); err != nil {
				return err
			}
		}
	}
	c.countSuspects()
	return nil
}

// spans returns the offset range of every queue, or nil if the queues could not be read.
func (c *queueChecker) spans() map[names.Queue]queueSpan {
	if c.notRead {
		return nil
	}
	spans := make(map[names.Queue]queueSpan, c.log.stats.Queues)
	for topic, ids := range c.absent {
		for id, a := range ids {
			spans[names.Queue{Topic: topic, ID: id}] = queueSpan{end: a.To}
		}
	}
	for topic, ids := range c.byTopic {
		for id, q := range ids {
			key := names.Queue{Topic: topic, ID: id}
			spans[key] = queueSpan{
				first: q.filled, end: max(q.end, q.logEnd, spans[key].end),
				hasFiles: true, logged: q.logged,
			}
		}
	}
	return spans
}

// samples yields the last record of each queue whose topic needs an entry in topics.json, in log order. It skips
// records that cannot be read, because the scan has reported them.
func (c *queueChecker) samples(yield func(*commitlog.Record) bool) {
	var offsets []int64
	for topic, ids := range c.byTopic {
		for _, q := range ids {
			if q.logged && read.NeedsTopicEntry(topic) {
				offsets = append(offsets, q.lastRecord)
			}
		}
	}
	slices.Sort(offsets)
	for _, off := range offsets {
		if r, _ := c.log.recordAt(off); r != nil && !yield(r) {
			return
		}
	}
}

// reportAbsent reports the queues that have no files. Indexed is true if the index or the redo log has entries.
func (c *queueChecker) reportAbsent(indexed bool) {
	severity := c.log.stats.lagSeverity()
	// A broker that was killed early has no queues yet. If dispatch had started, they were lost.
	if !c.dir.Exists(derive.QueueDir) && (indexed || c.checkpointCoversQueues()) {
		severity = finding.Warning
	}
	folderless := c.reportFolderless()
	for _, topic := range slices.Sorted(maps.Keys(c.absent)) {
		recreation := c.recreation(topic)
		for _, id := range slices.Sorted(maps.Keys(c.absent[topic])) {
			a, queue := c.absent[topic][id], names.Queue{Topic: topic, ID: id}
			if folderless[topic] {
				c.loss.confirmLag(queue)
				continue
			}
			if c.deleted().HasAbsent(queue, a.Last, recreation) {
				continue
			}
			f := finding.Finding{
				Kind: finding.MissingQueue, Severity: severity, File: path.Join(derive.QueueDir, topic, strconv.Itoa(int(id))), From: a.From, To: a.To,
				Text: fmt.Sprintf("the log has %s of %s/%d, but the queue has no files; the first is in %s at %d", finding.Count(a.Records, "record", "records"), topic, id, a.File, a.Offset),
			}
			if !c.log.isReplayed(a.File) {
				f.Severity = finding.Warning
			}
			c.reportLag(queue, f)
		}
	}
}

// reportLag reports records that have no units yet. Unless that is normal, they count as not queued.
func (c *queueChecker) reportLag(q names.Queue, f finding.Finding) {
	if f.Severity != finding.Info {
		c.loss.confirmLag(q)
	}
	c.out.report(f)
}

// checkpointCoversQueues reports whether the checkpoint may have recorded a sync of the queues.
func (c *queueChecker) checkpointCoversQueues() bool {
	if !c.dir.Exists(derive.CheckpointFile) {
		return false
	}
	p, damaged, err := recovery.ReadCheckpoint(c.dir.Mapped())
	return err != nil || damaged != nil || p.Logics > 0
}

// finishQueue reports the unmatched records and units of one queue.
func (c *queueChecker) finishQueue(ctx context.Context, q *checkedQueue) error {
	c.reportRecreated(q)
	lacking := func(a *absence, kind finding.Kind, severity finding.Severity, how string) finding.Finding {
		return c.atUnit(q, a.From, finding.Finding{
			Kind: kind, Severity: severity, From: a.From, To: a.To,
			Text: fmt.Sprintf("the log has %s of %s %s; the first is in %s at %d", finding.Count(a.Records, "record", "records"), q.name(), how, a.File, a.Offset),
		})
	}
	if q.before != nil {
		c.out.report(lacking(q.before, finding.MissingUnits, finding.Error, "before the queue's first file"))
	}
	if q.blank != nil {
		f := lacking(q.blank, finding.MissingUnits, finding.Error, "with a filler instead of a unit")
		f.Found = "a filler"
		c.out.report(f)
	}
	if q.late != nil {
		c.reportLag(q.name(), lacking(q.late, finding.QueueBehind, c.log.lagSeverity(q.late.File), "after the last unit"))
	}
	if q.batch != nil {
		return q.batch.drain()
	}
	next := max(q.first, 0)
	for _, r := range append(slices.Clone(q.found.list), run{q.end, q.end}) {
		for limit := min(r.from, q.end); next < limit; next++ {
			if ctx.Err() != nil || c.out.stopped {
				return finding.ErrStop
			}
			u, _, err := q.units.Unit(next)
			if err == nil && u.IsFiller() {
				var end int64
				end, err = c.checkGap(q, next, limit)
				next = max(next, end-1)
			} else if err == nil && u.Valid() {
				err = c.checkUnmatched(q, next, u)
			}
			if err != nil {
				return err
			}
		}
		next = max(next, r.to)
	}
	return nil
}

// checkUnmatched examines a unit that matched no record.
func (c *queueChecker) checkUnmatched(q *checkedQueue, index int64, u consumequeue.Unit) error {
	at := func(kind finding.Kind, severity finding.Severity, text string) {
		c.out.report(c.atUnit(q, index, finding.Finding{
			Kind: kind, Severity: severity, Found: unitText(u),
			Text: fmt.Sprintf("unit %d of %s %s", index, read.QueueName(q.QueueFiles), text),
		}))
	}
	if u.PhysicalOffset < c.log.stats.LogStart {
		return nil // its record was removed
	}
	owned, err := c.belongs(q, index, u)
	switch {
	case err != nil:
	case c.log.inDamage(u.PhysicalOffset): // even if the record looks whole
		c.countDestroyed(q.name(), index, index+1, u)
		at(finding.UnitOfDamage, finding.Info, fmt.Sprintf("points to %d, where the log is damaged", u.PhysicalOffset))
	case owned && !c.log.hides(u.PhysicalOffset): // written meanwhile, or dropped from found at maxRuns
	case u.PhysicalOffset >= c.log.stats.LogEnd:
		c.countDestroyed(q.name(), index, index+1, u)
		at(finding.UnitBeyond, finding.Warning, fmt.Sprintf("points to %d, but the log ends at %d", u.PhysicalOffset, c.log.stats.LogEnd))
	default:
		if c.showsDestroyed(u) {
			c.countDestroyed(q.name(), index, index+1, u)
		}
		return c.reportStray(q, u, at)
	}
	return err
}

// reportStray reports what a wrong unit points to.
func (c *queueChecker) reportStray(q *checkedQueue, u consumequeue.Unit, at func(finding.Kind, finding.Severity, string)) error {
	rec, err := c.log.recordAt(u.PhysicalOffset)
	if err != nil {
		return err
	}
	if rec == nil {
		at(finding.WrongUnit, finding.Error, fmt.Sprintf("points to %d, where no record starts", u.PhysicalOffset))
		return nil
	}
	matchesUnit := string(rec.Topic) == q.Topic && rec.QueueID == q.QueueID && rec.Size == u.Size
	impossibleOffset := rec.QueueOffset < 0 || rec.QueueOffset >= max(q.end, q.logEnd)
	if matchesUnit && impossibleOffset {
		// The record's header is at fault, so rebuilding the queue would not help.
		at(finding.WrongField, finding.Error, fmt.Sprintf("points to the record at %d, which claims the impossible queue offset %d", u.PhysicalOffset, rec.QueueOffset))
	} else {
		at(finding.WrongUnit, finding.Error, fmt.Sprintf("points to the record at %d, which is queue offset %d of %s/%d and has %d bytes",
			u.PhysicalOffset, rec.QueueOffset, rec.Topic, rec.QueueID, rec.Size))
	}
	return nil
}
