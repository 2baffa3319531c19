package timers

import (
	"cmp"
	"context"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	rules "github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/timerlog"
)

// repeats counts the timers that RocketMQ would deliver once too often. It finds a timer in a slot from its read time on, and again
// in the part of the queue that it reads at its start. A recall in either place stops that.
type repeats struct {
	n          int64
	byKey      map[uint64]int64 // the share of n that a later recall takes back, by the hash of the unique key
	afterUnits int64            // queue offset after the record of the timer log's last unit, or 0
}

// maxRecallable limits the memory of repeats. Beyond it, recalled timers count too.
const maxRecallable = 1 << 20

// add takes in a record that RocketMQ will look at. tooOften means that a delivery of it would be a repeat.
func (r *repeats) add(t *timerindex.Timer, tooOften bool) {
	key := xxhash.Sum64(t.Key)
	switch {
	case t.Recall:
		r.n -= r.byKey[key]
		delete(r.byKey, key)
	case tooOften:
		r.n++
		if len(r.byKey) < maxRecallable {
			r.byKey[key]++
		}
	}
}

// checkRepeats adds the records that RocketMQ reads from the queue, and reports the repeats.
func (c *checker) checkRepeats(ctx context.Context) error {
	if c.inRocksDB {
		return nil
	}
	first, end := c.Bounds(names.TimerTopic, 0)
	from := min(cmp.Or(c.repeats.afterUnits, c.checkpoint.QueueOffset), c.checkpoint.MasterQueueOffset)
	read, _ := c.index.Position() // a running store may have more by now
	for at := range rules.Offsets(c, names.TimerTopic, 0, max(first, from), min(end, read)) {
		if c.index.Waits(at) && !c.isLinked(at) {
			continue
		}
		r, err := rules.Intact(c, names.TimerTopic, 0, at)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		} else if r == nil {
			continue
		}
		t, valid := timerindex.Parse(r)
		counted := c.isLinked(at) && !c.index.Waits(at)
		c.repeats.add(&t, valid && !counted)
	}
	if c.repeats.n == 0 {
		return nil
	}
	kind, severity := finding.WrongTimer, c.dir.RestartSeverity()
	_, doneLists := c.Bounds(names.TimerDoneTopic, 0)
	neverExported := doneLists > 0 && c.checkpointErr != nil && !c.dir.Exists(timerlog.WheelFile)
	if !c.clean && (c.checkpoint.Own || neverExported) {
		kind = finding.TimersBehind
	} else if c.checkpoint.Own && c.isLongOverdue(from) {
		kind, severity = finding.Overtaken, finding.Info
	}
	c.report(kind, severity, timerlog.CheckpointFile, 0, "RocketMQ would deliver %s once too often",
		finding.Count(c.repeats.n, "timer", "timers"))
	return nil
}

// isLongOverdue reports whether a timer waits, and is too old for the wheel. [timerlog.Write] then sends RocketMQ to the queue on purpose.
func (c *checker) isLongOverdue(at int64) bool {
	r, _ := c.Record(names.TimerTopic, 0, at) // the count has reported an error
	if r == nil || !c.index.Waits(at) {
		return false
	}
	t, _ := timerindex.Parse(r)
	return time.Since(time.UnixMilli(t.Out)) > 6*24*time.Hour
}
