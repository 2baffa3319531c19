package inspect

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// queueKey identifies a queue.
type queueKey struct {
	topic string
	id    int32
}

// queueSpan is the range of queue offsets that a check found for one queue.
type queueSpan struct {
	first, end int64
	next       int64 // where the queue continues according to the store's note, or 0
	floor      int64 // the messages below it are removed
	hasFiles   bool
	logged     bool // the log holds records of the queue
}

// unreadFrom reports whether a reader at the given offset still has messages to read.
func (s queueSpan) unreadFrom(offset int64) bool { return s.logged && max(offset, s.floor) < s.end }

// checkOffset compares a stored offset with the queue. It returns an incomplete finding and whether to report it.
func (s queueSpan) checkOffset(offset int64) (Finding, bool) {
	switch {
	case offset < -1: // -1 means that nothing was read yet
		return Finding{Kind: OffsetBeyond, Severity: Warning, Expected: "an offset", Found: decimal(offset)}, true
	case !s.hasFiles && s.end == 0 && s.next == 0:
		return Finding{Kind: OffsetBeyond, Severity: Info, Expected: "a queue", Found: "none"}, offset > 0
	case offset > max(s.end, s.next):
		return Finding{Kind: OffsetBeyond, Severity: Warning, Expected: fmt.Sprintf("at most %d", max(s.end, s.next)), Found: decimal(offset)}, true
	case offset > 0 && offset < s.first:
		return Finding{Kind: OffsetBefore, Severity: Info, Expected: fmt.Sprintf("at least %d", s.first), Found: decimal(offset)}, true
	}
	return Finding{}, false
}

// compareOffsets compares the progress of groups and delay levels with the queues. It returns the offset of the
// slowest group in each queue.
func (c *checkConfig) compareOffsets(queues map[queueKey]queueSpan) map[queueKey]int64 {
	slowest := make(map[queueKey]int64)
	for key, offsets := range c.offsets.Table.All() {
		topic, group := config.SplitKey(key)
		unread := false
		for id, offset := range offsets.All() {
			queue := queueKey{topic, id}
			if least, ok := slowest[queue]; !ok || offset < least {
				slowest[queue] = offset
			}
			unread = unread || queues[queue].unreadFrom(offset)
			if f, bad := queues[queue].checkOffset(offset); bad {
				f.File, f.Text = c.offsets.File(), fmt.Sprintf("group %s has read %s/%d up to %d", group, topic, id, offset)
				c.reportAtKey(key, f)
			}
		}
		if unread {
			c.checkGroup(group, topic)
		}
	}
	for level, offset := range c.delays.Table.All() {
		if f, bad := queues[queueKey{systopic.Schedule, level - 1}].checkOffset(offset); bad {
			f.File, f.Text = c.delays.File(), fmt.Sprintf("delay level %d is delivered up to %d", level, offset)
			c.reportAtKey(decimal(int64(level)), f)
		}
	}
	return slowest
}

// checkGroup checks that a group with unread messages in a topic may consume them.
func (c *checkConfig) checkGroup(group, topic string) {
	if !c.loaded[&c.groups] || strings.HasPrefix(group, systopic.GroupPrefix) || strings.HasPrefix(group, systopic.LightQueuePrefix) {
		return
	}
	f := Finding{File: c.groups.File(), Text: fmt.Sprintf("group %s has unread messages in %s, but ", group, topic)}
	switch g, ok := c.groups.Table.Get(group); {
	case !ok: // by default, a broker creates the group again at its next request
		f.Kind, f.Severity, f.Text = MissingGroup, Info, f.Text+"the file does not list the group"
	case !g.ConsumeEnable:
		f.Kind, f.Severity, f.Text = GroupDisabled, Warning, f.Text+"its consumeEnable is false"
	default:
		return
	}
	c.reportAtKey(group, f)
}

// compareTopics reports unread messages that the topic settings hide from consumers. A queue without any group offset
// counts as unread.
func (c *checkConfig) compareTopics(queues map[queueKey]queueSpan, slowest map[queueKey]int64) {
	unread := make(map[string][]int32)
	for queue, span := range queues {
		if needsTopicEntry(queue.topic) && span.unreadFrom(slowest[queue]) {
			unread[queue.topic] = append(unread[queue.topic], queue.id)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unread)) {
		f := Finding{Kind: QueueHidden, Severity: Warning, File: c.topics.File()}
		last := slices.Max(unread[name])
		switch topic, ok := c.topics.Table.Get(name); {
		case !ok:
			f.Kind, f.Text = MissingTopic, fmt.Sprintf("topic %s has unread messages, but the file does not list it", name)
		case last >= topic.ReadQueues:
			f.Expected, f.Found = fmt.Sprintf("readQueueNums of at least %d", int64(last)+1), decimal(int64(topic.ReadQueues))
			f.Text = fmt.Sprintf("queue %s/%d has unread messages, but readQueueNums is %d", name, last, topic.ReadQueues)
		case topic.Perm&config.PermRead == 0 && !strings.HasPrefix(name, systopic.DeadLetterPrefix): // older brokers create these write-only
			f.Text = fmt.Sprintf("topic %s has unread messages, but its perm %d forbids reading", name, topic.Perm)
		default:
			continue
		}
		c.reportAtKey(name, f)
	}
}

// checkTopicsExist reports a broker's store without topics.json. Samples yields records of topics that need an entry.
func (c *checkConfig) checkTopicsExist(samples iter.Seq[*commitlog.Record]) {
	if c.dir.exists(c.topics.File()) || c.out.misplaced[configDir] {
		return // damaged, and reported as such
	}
	brokerFiles := c.dir.exists(c.groups.File()) || c.dir.exists("config/consumerFilter.json")
	// Brokers stamp records with CLUSTER. In a store with our note, such records may have been imported instead.
	if !brokerFiles && c.dir.exists(config.MarkerFile) {
		return
	}
	for r := range samples {
		if brokerFiles || message.Lookup(r.Properties, message.PropertyCluster) != nil {
			f := Finding{Kind: MissingConfig, Severity: Warning, File: c.topics.File(), Text: "a broker wrote this store, but its list of topics is missing"}
			if !c.dir.exists(configDir) {
				f.File, f.Text = configDir, "a broker wrote this store, but the folder with topics.json, groups and group offsets is missing"
			}
			c.out.report(f)
			return
		}
	}
}
