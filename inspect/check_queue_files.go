package inspect

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
)

// windowBudget is the memory in bytes that the read windows of all queues share. Each queue keeps its window while its
// file is closed, so a log that alternates between many queues costs one read per window instead of one per record.
const windowBudget = 32 << 20

// minWindowUnits is the smallest share of windowBudget, in units.
const minWindowUnits = 32

// windowShare returns the bytes of windowBudget that each of so many queues gets, in whole units.
func windowShare(queues int) int {
	return max(min(windowBudget/queues, unitWindow)/consumequeue.UnitSize, minWindowUnits) * consumequeue.UnitSize
}

// scan lists the queues, finds the bounds of their units, and reports the damage that shows without the log.
func (c *checkQueues) scan(ctx context.Context) error {
	for _, root := range []string{queueDir, batchQueueDir} {
		queues, size, err := c.dir.queueTree(root, QueueFilter{}, func(f Finding) {
			c.notRead = c.notRead || f.Kind == NotRead && f.Severity != Info
			c.out.report(f)
		})
		if err != nil {
			c.markUnlisted(err)
		}
		if err := c.out.handleError(ctx, err); err != nil {
			return err
		}
		if root == queueDir {
			checkQueueSize(queues, size, c.dir.note().QueueSegmentSize, c.out.report)
		}
		for _, files := range queues {
			q := c.add(files, root == batchQueueDir)
			q.units.window = windowShare(len(queues))
			if err := c.walkUnits(ctx, q, files, root == batchQueueDir); err != nil {
				return err
			}
			q.units.window = int(min(int64(q.units.window), unitPos(max(q.end-q.first, minWindowUnits))))
		}
	}
	for _, err := range c.dir.Extensions(ctx, QueueFilter{}, c.out.report) {
		if err == nil {
			c.log.stats.ExtUnits++
		} else if err := c.out.handleError(ctx, err); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// walkUnits reads all units of one queue.
func (c *checkQueues) walkUnits(ctx context.Context, q *queueCheck, files QueueFiles, batch bool) error {
	var ended error
	count := func(err error) bool {
		if err == nil && c.out.stopped {
			err = errStop
		}
		if err != nil {
			ended = c.out.handleError(ctx, err)
			return false
		}
		c.log.stats.Units++
		return true
	}
	if batch {
		c.dir.walkBatchQueue(ctx, files, c.out.report, func(u QueueUnit, err error) bool {
			if count(err) {
				if !u.IsFiller() && u.Valid() {
					c.unitEnd = max(c.unitEnd, u.End())
				}
				q.end = max(q.end, u.Batch.BaseOffset+int64(u.Batch.BatchSize))
			}
			return ended == nil
		})
		return ended
	}
	w := unitWalk[consumequeue.Entry]{
		dir: c.dir, of: files.name(), size: consumequeue.UnitSize, report: c.out.report,
		yield: func(_ place, _ consumequeue.Entry, err error) bool {
			if err != nil {
				count(err)
			}
			return ended == nil
		},
		many: consumequeue.ScanMany,
		yieldMany: func(at place, units []consumequeue.Entry) bool {
			if count(nil) {
				c.log.stats.Units += int64(len(units)) - 1
				c.extendBounds(q, at.index, units)
				q.units.preload(at.index, units)
			}
			return ended == nil
		},
	}
	w.walk(ctx, files.Segments)
	return ended
}

// extendBounds accounts for consecutive units that start at index.
func (c *checkQueues) extendBounds(q *queueCheck, index int64, units []consumequeue.Entry) {
	q.end = max(q.end, index+int64(len(units)))
	if q.first < 0 {
		q.first = index
	}
	for i := range units {
		u := &units[i].Unit
		if u.IsFiller() {
			continue
		}
		c.unitEnd, q.lastRecord = max(c.unitEnd, u.End()), u.PhysicalOffset
		if q.filled < 0 {
			q.filled, q.firstUnit = index+int64(i), *u
		}
	}
}

// markUnlisted records which topics could not be listed, so that their queues are not reported as missing.
func (c *checkQueues) markUnlisted(err error) {
	for _, err := range splitErrors(err) {
		at, ok := errors.AsType[*fs.PathError](err)
		if !ok {
			c.notRead = true
			continue
		}
		parts := strings.Split(at.Path, "/")
		if len(parts) < 2 {
			c.notRead = c.notRead || !c.out.misplaced[at.Path]
			continue
		}
		if c.unread == nil {
			c.unread = make(map[string]bool)
		}
		c.unread[parts[1]] = true
	}
}

// add registers a queue and returns its state.
func (c *checkQueues) add(files QueueFiles, batch bool) *queueCheck {
	ids := c.byTopic[files.Topic]
	if ids == nil {
		ids = make(map[int32]*queueCheck)
		c.byTopic[files.Topic] = ids
	}
	q := ids[files.QueueID]
	if q == nil {
		q = &queueCheck{QueueFiles: files, first: -1, filled: -1}
		q.units = unitFile{dir: c.dir, segs: files.Segments, pool: &c.pool}
		ids[files.QueueID] = q
		c.log.stats.Queues++
	}
	if batch {
		q.batch, c.anyBatch = c.followBatch(files), true
	}
	return q
}
