package check

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// scan lists the queues, finds the bounds of their units, and reports the damage that shows without the log.
func (c *queueChecker) scan(ctx context.Context) error {
	for _, root := range []string{derive.QueueDir, derive.BatchQueueDir} {
		queues, size, err := c.dir.QueueTree(root, read.QueueFilter{}, func(f finding.Finding) {
			if f.Kind == finding.NotRead && f.Severity != finding.Info {
				c.notRead = true
			}
			c.out.report(f)
		})
		if err != nil {
			c.markUnlisted(err)
		}
		if err := c.out.handleError(ctx, err); err != nil {
			return err
		}
		if root == derive.QueueDir {
			checkQueueSize(queues, size, c.dir.Marker().QueueSegmentSize, c.out.report)
		}
		for _, files := range queues {
			q := c.add(files, root == derive.BatchQueueDir)
			q.units.Window = unitfile.WindowShare(len(queues))
			if err := c.walkUnits(ctx, q, files, root == derive.BatchQueueDir); err != nil {
				return err
			}
			q.units.Window = int(min(int64(q.units.Window), unitfile.Pos(max(q.end-q.first, unitfile.MinWindowUnits))))
		}
	}
	for _, err := range c.dir.Extensions(ctx, read.QueueFilter{}, c.out.report) {
		if err == nil {
			c.log.stats.ExtUnits++
		} else if err := c.out.handleError(ctx, err); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// walkUnits reads all units of one queue.
func (c *queueChecker) walkUnits(ctx context.Context, q *checkedQueue, files read.QueueFiles, batch bool) error {
	var ended error
	count := func(err error) bool {
		if err == nil && c.out.stopped {
			err = finding.ErrStop
		}
		if err != nil {
			ended = c.out.handleError(ctx, err)
			return false
		}
		c.log.stats.Units++
		return true
	}
	if batch {
		c.dir.WalkBatchQueue(ctx, files, c.out.report, func(u read.QueueUnit, err error) bool {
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
	w := unitfile.Walk[consumequeue.Entry]{
		Tree: c.dir.Tree, Of: read.QueueName(files), Size: consumequeue.UnitSize, Report: c.out.report,
		Yield: func(_ unitfile.Place, _ consumequeue.Entry, err error) bool {
			if err != nil {
				count(err)
			}
			return ended == nil
		},
		ScanMany: consumequeue.ScanMany,
		YieldMany: func(at unitfile.Place, units []consumequeue.Entry) bool {
			if count(nil) {
				c.log.stats.Units += int64(len(units)) - 1
				c.extendBounds(q, at.Index, units)
				q.units.Preload(at.Index, units)
			}
			return ended == nil
		},
	}
	w.Run(ctx, files.Segments)
	return ended
}

// extendBounds accounts for consecutive units that start at index.
func (c *queueChecker) extendBounds(q *checkedQueue, index int64, units []consumequeue.Entry) {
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
func (c *queueChecker) markUnlisted(err error) {
	for _, err := range finding.SplitErrors(err) {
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
func (c *queueChecker) add(files read.QueueFiles, batch bool) *checkedQueue {
	ids := c.byTopic[files.Topic]
	if ids == nil {
		ids = make(map[int32]*checkedQueue)
		c.byTopic[files.Topic] = ids
	}
	q := ids[files.QueueID]
	if q == nil {
		q = &checkedQueue{QueueFiles: files, first: -1, filled: -1}
		q.units = unitfile.Reader{Tree: c.dir.Tree, Segments: files.Segments, Pool: &c.pool}
		ids[files.QueueID] = q
		c.log.stats.Queues++
	}
	if batch {
		q.batch, c.anyBatch = c.followBatch(files), true
	}
	return q
}
