package check

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// queueSpan is the range of queue offsets that a check found for one queue.
type queueSpan struct {
	first, end int64
	floor      int64 // the messages below it are removed
	copiedTo   int64 // a compaction log serves the messages below it
	hasFiles   bool
	logged     bool // the log holds records of the queue
}

// firstAtRisk returns the first queue offset whose message consumers miss if the commit log loses it.
func (s queueSpan) firstAtRisk() int64 { return max(s.floor, s.copiedTo) }

// unreadFrom reports whether a reader at the given offset still has messages to read.
func (s queueSpan) unreadFrom(offset int64) bool { return s.logged && max(offset, s.floor) < s.end }

// checkOffset compares a stored offset with the queue, which ends at end. It returns an incomplete finding and whether to report it.
func (s queueSpan) checkOffset(offset, end int64) (finding.Finding, bool) {
	f := finding.Finding{Kind: finding.OffsetBeyond, Severity: finding.Warning, Found: finding.Decimal(offset)}
	switch {
	case offset < -1: // -1 means that nothing was read yet
		f.Expected = "an offset"
	case offset > end:
		f.Expected = fmt.Sprintf("at most %d", end)
	case offset > 0 && offset < s.first:
		f.Kind, f.Severity, f.Expected = finding.OffsetBefore, finding.Info, fmt.Sprintf("at least %d", s.first)
	default:
		return f, false
	}
	return f, true
}

// checkProgress is checkOffset for the progress of a service. Without the queue, it has nothing to skip.
func (s queueSpan) checkProgress(offset, end int64) (finding.Finding, bool) {
	if offset > 0 && end == 0 && !s.hasFiles {
		return finding.Finding{Kind: finding.OffsetBeyond, Severity: finding.Info, Expected: "a queue", Found: "none"}, true
	}
	return s.checkOffset(offset, end)
}

// compareGroup compares the offset of a group with its queue. It returns the finding and whether to report it.
func (c *configChecker) compareGroup(ctx context.Context, group string, q names.Queue, span queueSpan, offset int64) (finding.Finding, bool) {
	end := c.outlook.End(q.Topic, q.ID, span.end)
	if offset > end { // a running store may have grown since the scan
		now, _ := c.dir.QueueEnd(ctx, q.Topic, q.ID) // the scan has reported any error
		end = max(end, now)
	}
	check := span.checkOffset
	if !ends.Governs(q.Topic) {
		check = span.checkProgress
	}
	f, bad := check(offset, end)
	if !bad {
		return f, false
	}
	f.File, f.Text = c.Offsets.File(), fmt.Sprintf("group %s has read %s/%d up to %d", group, q.Topic, q.ID, offset)
	if offset > end && ends.Governs(q.Topic) {
		next := c.outlook.Next(q.Topic, q.ID, end, !span.logged)
		f.Text += fmt.Sprintf(", but the queue ends at %d; %s", end, c.outlook.Outcome(offset, next))
		if span.logged { // otherwise the messages may have expired
			c.loss.countReadPastEnd(q, end, next)
		}
	}
	return f, true
}

// compareOffsets compares the progress of groups and delay levels with the queues. It returns the offset of the
// slowest group in each queue.
func (c *configChecker) compareOffsets(ctx context.Context, queues map[names.Queue]queueSpan) map[names.Queue]int64 {
	slowest := make(map[names.Queue]int64)
	c.reportMissed(queues)
	for key, offsets := range c.Offsets.Table.All() {
		topic, group := config.SplitKey(key)
		unread := false
		for id, offset := range offsets.All() {
			queue := names.Queue{Topic: topic, ID: id}
			if least, ok := slowest[queue]; !ok || offset < least {
				slowest[queue] = offset
			}
			unread = unread || queues[queue].unreadFrom(offset)
			if f, bad := c.compareGroup(ctx, group, queue, queues[queue], offset); bad {
				c.reportAtKey(key, f)
			}
		}
		if unread {
			c.checkGroup(group, topic)
		}
	}
	for level, offset := range c.Delays.Table.All() {
		span := queues[names.Queue{Topic: names.ScheduleTopic, ID: level - 1}]
		if f, bad := span.checkProgress(offset, c.outlook.End(names.ScheduleTopic, level-1, span.end)); bad {
			f.File, f.Text = c.Delays.File(), fmt.Sprintf("delay level %d is delivered up to %d", level, offset)
			c.reportAtKey(finding.Decimal(int64(level)), f)
		}
	}
	return slowest
}

// compareDelays compares the progress of the delay levels with the deliveries in the log.
func (c *configChecker) compareDelays(ctx context.Context, queues map[names.Queue]queueSpan) error {
	isLevel := func(q names.Queue) bool { return q.Topic == names.ScheduleTopic }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(queues)), isLevel) {
		return nil
	}
	return timers.CheckDelays(ctx, c.dir, &c.Delays, func(level int, f finding.Finding) { c.reportAtKey(finding.Decimal(int64(level)), f) })
}

// reportMissed reports the messages that retention has taken from each group. The store is sound all the same.
func (c *configChecker) reportMissed(queues map[names.Queue]queueSpan) {
	losses, err := c.dir.Missed(&c.Offsets, func(q names.Queue) int64 { return queues[q].floor })
	if err != nil {
		c.out.report(finding.Finding{Kind: finding.MissedMessages, Severity: finding.Info, File: layout.Missed, Text: "the counts begin again: " + err.Error()})
	}
	c.missed = losses
	for key := range c.Offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if n := losses.Of(pops.Key{Topic: topic, Name: group}); n > 0 {
			text := fmt.Sprintf("group %s has missed %d messages of %s, because they were deleted before it had finished them", group, n, topic)
			c.reportAtKey(key, finding.Finding{Kind: finding.MissedMessages, Severity: finding.Info, File: c.Offsets.File(), Text: text})
		}
	}
}

// checkGroup checks that a group with unread messages in a topic may consume them.
func (c *configChecker) checkGroup(group, topic string) {
	if !c.loaded[&c.Groups] || strings.HasPrefix(group, names.GroupPrefix) || strings.HasPrefix(group, names.LightQueuePrefix) {
		return
	}
	f := finding.Finding{File: c.Groups.File(), Text: fmt.Sprintf("group %s has unread messages in %s, but ", group, topic)}
	switch g, ok := c.Groups.Table.Get(group); {
	case !ok: // by default, a broker creates the group again at its next request
		f.Kind, f.Severity, f.Text = finding.MissingGroup, finding.Info, f.Text+"the file does not list the group"
	case !g.ConsumeEnable:
		f.Kind, f.Severity, f.Text = finding.GroupDisabled, finding.Warning, f.Text+"its consumeEnable is false"
	default:
		return
	}
	c.reportAtKey(group, f)
}

// compareTopics reports unread messages that the topic settings hide from consumers. A queue without any group offset
// counts as unread.
func (c *configChecker) compareTopics(queues map[names.Queue]queueSpan, slowest map[names.Queue]int64) {
	unread := make(map[string][]int32)
	for queue, span := range queues {
		if read.NeedsTopicEntry(queue.Topic) && span.unreadFrom(slowest[queue]) {
			unread[queue.Topic] = append(unread[queue.Topic], queue.ID)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unread)) {
		f := finding.Finding{Kind: finding.QueueHidden, Severity: finding.Warning, File: c.Topics.File()}
		last := slices.Max(unread[name])
		switch topic, ok := c.Topics.Table.Get(name); {
		case !ok:
			f.Kind, f.Text = finding.MissingTopic, fmt.Sprintf("topic %s has unread messages, but the file does not list it", name)
		case last >= topic.ReadQueues:
			f.Expected, f.Found = fmt.Sprintf("readQueueNums of at least %d", int64(last)+1), finding.Decimal(int64(topic.ReadQueues))
			f.Text = fmt.Sprintf("queue %s/%d has unread messages, but readQueueNums is %d", name, last, topic.ReadQueues)
		case topic.Perm&config.PermRead == 0 && !strings.HasPrefix(name, names.DeadLetterPrefix): // older brokers create these write-only
			f.Text = fmt.Sprintf("topic %s has unread messages, but its perm %d forbids reading", name, topic.Perm)
		default:
			continue
		}
		c.reportAtKey(name, f)
	}
}

// checkTopicsExist reports a broker's store without topics.json. Samples yields records of topics that need an entry.
func (c *configChecker) checkTopicsExist(samples iter.Seq[*commitlog.Record]) {
	if c.dir.Exists(c.Topics.File()) || c.out.misplaced[derive.ConfigDir] {
		return // damaged, and reported as such
	}
	brokerFiles := c.dir.Exists(c.Groups.File()) || c.dir.Exists(layout.ConsumerFilters)
	// Brokers stamp records with CLUSTER. In a store with our marker, such records may have been imported instead.
	if !brokerFiles && c.dir.Exists(layout.Marker) {
		return
	}
	for r := range samples {
		if brokerFiles || message.Lookup(r.Properties, message.PropertyCluster) != nil {
			f := finding.Finding{
				Kind: finding.MissingConfig, Severity: finding.Warning, File: c.Topics.File(),
				Text: "a broker wrote this store, but its list of topics is missing",
			}
			if !c.dir.Exists(derive.ConfigDir) {
				f.File, f.Text = derive.ConfigDir, "a broker wrote this store, but the folder with topics.json, groups and group offsets is missing"
			}
			c.out.report(f)
			return
		}
	}
}
