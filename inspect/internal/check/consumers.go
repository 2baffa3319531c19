package check

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// queueSpan is the range of queue offsets that a check found for one queue.
type queueSpan struct {
	first, end int64
	next       int64 // where the queue continues according to the saved ends, or 0
	floor      int64 // the messages below it are removed
	hasFiles   bool
	logged     bool // the log holds records of the queue
}

// unreadFrom reports whether a reader at the given offset still has messages to read.
func (s queueSpan) unreadFrom(offset int64) bool { return s.logged && max(offset, s.floor) < s.end }

// checkOffset compares a stored offset with the queue. It returns an incomplete finding and whether to report it.
func (s queueSpan) checkOffset(offset int64) (finding.Finding, bool) {
	switch {
	case offset < -1: // -1 means that nothing was read yet
		return finding.Finding{Kind: finding.OffsetBeyond, Severity: finding.Warning, Expected: "an offset", Found: finding.Decimal(offset)}, true
	case !s.hasFiles && s.end == 0 && s.next == 0:
		return finding.Finding{Kind: finding.OffsetBeyond, Severity: finding.Info, Expected: "a queue", Found: "none"}, offset > 0
	case offset > max(s.end, s.next):
		return finding.Finding{
			Kind: finding.OffsetBeyond, Severity: finding.Warning,
			Expected: fmt.Sprintf("at most %d", max(s.end, s.next)), Found: finding.Decimal(offset),
		}, true
	case offset > 0 && offset < s.first:
		return finding.Finding{
			Kind: finding.OffsetBefore, Severity: finding.Info,
			Expected: fmt.Sprintf("at least %d", s.first), Found: finding.Decimal(offset),
		}, true
	}
	return finding.Finding{}, false
}

// compareOffsets compares the progress of groups and delay levels with the queues. It returns the offset of the
// slowest group in each queue.
func (c *configChecker) compareOffsets(queues map[names.Queue]queueSpan) map[names.Queue]int64 {
	slowest := make(map[names.Queue]int64)
	for key, offsets := range c.Offsets.Table.All() {
		topic, group := config.SplitKey(key)
		unread := false
		for id, offset := range offsets.All() {
			queue := names.Queue{Topic: topic, ID: id}
			if least, ok := slowest[queue]; !ok || offset < least {
				slowest[queue] = offset
			}
			unread = unread || queues[queue].unreadFrom(offset)
			if f, bad := queues[queue].checkOffset(offset); bad {
				f.File, f.Text = c.Offsets.File(), fmt.Sprintf("group %s has read %s/%d up to %d", group, topic, id, offset)
				c.reportAtKey(key, f)
			}
		}
		if unread {
			c.checkGroup(group, topic)
		}
	}
	for level, offset := range c.Delays.Table.All() {
		if f, bad := queues[names.Queue{Topic: names.ScheduleTopic, ID: level - 1}].checkOffset(offset); bad {
			f.File, f.Text = c.Delays.File(), fmt.Sprintf("delay level %d is delivered up to %d", level, offset)
			c.reportAtKey(finding.Decimal(int64(level)), f)
		}
	}
	return slowest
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
	if !brokerFiles && c.dir.Exists(config.MarkerFile) {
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
