package check

import (
	"cmp"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/missed"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Loss counts the messages that consumers do not get. Removed messages do not count, nor do those that the next opening gives
// their units after a crash.
type Loss struct {
	Topics []TopicLoss `json:"topics,omitempty"`
	Groups []GroupLoss `json:"groups,omitempty"`
	// Prepared lists the physical offsets of the destroyed messages of open 3.1 transactions. They are in no queue.
	Prepared []int64 `json:"prepared,omitempty"`
	// Unknown lists why more messages may be destroyed than are counted. If it is empty, the counts are exact.
	Unknown []string `json:"unknown,omitempty"`
	// IndexDamaged means that queries by key may miss more messages than NotIndexed counts.
	IndexDamaged bool `json:"indexDamaged,omitempty"`
}

// Possible reports whether a record is destroyed, or may be.
func (l *Loss) Possible() bool {
	return len(l.Prepared)+len(l.Unknown) > 0 || slices.ContainsFunc(l.Topics, func(t TopicLoss) bool { return t.Destroyed > 0 })
}

// TopicLoss is the part of a [Loss] in one topic.
type TopicLoss struct {
	Topic      string      `json:"topic"`
	Destroyed  int64       `json:"destroyed"`        // the log has no good record for them
	NotQueued  int64       `json:"notQueued"`        // the log has them, but their queue does not lead there
	NotIndexed int64       `json:"notIndexed"`       // the log has them, but a query for one of their keys misses them
	Ranges     []LostRange `json:"ranges,omitempty"` // of the destroyed messages
}

// LostRange is a range of queue offsets whose messages are destroyed.
type LostRange struct {
	QueueID int32 `json:"queueId"`
	From    int64 `json:"fromOffset"`        // the first queue offset
	To      int64 `json:"toOffset"`          // the last one
	NoUnits bool  `json:"noUnits,omitempty"` // their units are gone too; other records or the offset of a group show them
}

// GroupLoss is the part of a [Loss] that one group had not read in one topic.
type GroupLoss struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Destroyed int64  `json:"destroyed"`
	NotQueued int64  `json:"notQueued"`
	Deleted   int64  `json:"deleted"` // retention or an operator has deleted their segments
}

// tally collects the loss while a check runs. Only records and units that do not match reach it, so it costs a healthy store nothing.
//
// A message is destroyed if the log lacks its record. Three things show that, and the first is the rule of repair and recovery:
//
//   - Its unit points into damage, into a missing segment, or past the end of the log.
//   - It has no unit, but the records of its queue pass over its queue offset, with damage between them. Or its record has a wrong CRC.
//   - A group has read past the end of the queue, and package ends believes that.
//
// What leaves none of these traces cannot be counted. The units then fail to account for the damaged bytes; see coverage.
type tally struct {
	queues     map[names.Queue]*queueTally
	notIndexed map[string]int64 // records, by topic
	suspects   []suspect        // at most finding.MaxKept
	overflow   bool             // a limit on memory was reached

	lacksKeptList bool
}

// queueTally holds the queue offsets of one queue's lost messages.
type queueTally struct {
	destroyed runs // by their units
	unitless  runs // destroyed too
	notQueued runs
	lagging   runs // have no unit yet; they count only if the next opening would not add it

	isLagConfirmed bool
}

func newTally() *tally {
	return &tally{queues: map[names.Queue]*queueTally{}, notIndexed: map[string]int64{}}
}

func (t *tally) of(q names.Queue) *queueTally {
	if t.queues[q] == nil {
		t.queues[q] = &queueTally{}
	}
	return t.queues[q]
}

// confirmLag counts the records of a queue that have no unit yet as not queued.
func (t *tally) confirmLag(q names.Queue) {
	part := t.of(q)
	for _, r := range part.lagging.list {
		part.notQueued.addRange(r.from, r.to)
	}
	part.isLagConfirmed = true
	t.overflow = t.overflow || part.lagging.full
}

// unexplainedOffsets counts the queue offsets between records without units that no damage explains.
func (t *tally) unexplainedOffsets() (n int64) {
	for _, q := range t.queues {
		if list := q.lagging.list; q.isLagConfirmed && len(list) > 1 {
			from, to := list[0].from, list[len(list)-1].to
			n += to - from - q.lagging.countFrom(from) - (q.destroyedFrom(from) - q.destroyedFrom(to))
		}
	}
	return n
}

// countReadPastEnd counts the messages in [end, next) of a queue, which a group has read, and of which nothing else is left.
func (t *tally) countReadPastEnd(q names.Queue, end, next int64) {
	for i := end; i < next; i++ {
		t.of(q).addUnitless(i)
	}
}

func (t *tally) countNotIndexed(byTopic map[string]int64) {
	for topic, n := range byTopic {
		t.notIndexed[topic] += n
	}
}

// addUnitless counts a destroyed message without a unit. It returns false if the message is counted already.
func (q *queueTally) addUnitless(offset int64) bool {
	if q.destroyed.has(offset) || q.unitless.has(offset) || q.notQueued.has(offset) {
		return false
	}
	q.unitless.add(offset)
	return true
}

// topics returns the loss of each topic. Messages below the floor of their queue were removed on purpose, and do not count.
func (t *tally) topics(spans map[names.Queue]queueSpan) []TopicLoss {
	byTopic := map[string]TopicLoss{}
	for topic, n := range t.notIndexed {
		byTopic[topic] = TopicLoss{Topic: topic, NotIndexed: n}
	}
	for _, q := range slices.SortedFunc(maps.Keys(t.queues), names.Queue.Compare) {
		part, span, sum := t.queues[q], spans[q], byTopic[q.Topic]
		t.overflow = t.overflow || part.destroyed.full || part.unitless.full || part.notQueued.full
		sum.Topic = q.Topic
		sum.Destroyed += part.destroyedFrom(span.firstAtRisk())
		sum.NotQueued += part.notQueued.countFrom(span.floor)
		sum.Ranges = append(sum.Ranges, part.ranges(q.ID, span.firstAtRisk())...)
		if sum.Destroyed+sum.NotQueued > 0 {
			byTopic[q.Topic] = sum
		}
	}
	return slices.SortedFunc(maps.Values(byTopic), func(a, b TopicLoss) int { return cmp.Compare(a.Topic, b.Topic) })
}

func (q *queueTally) destroyedFrom(offset int64) int64 {
	return q.destroyed.countFrom(offset) + q.unitless.countFrom(offset)
}

// ranges returns the destroyed messages from a queue offset on.
func (q *queueTally) ranges(id int32, from int64) (all []LostRange) {
	for _, set := range []*runs{&q.destroyed, &q.unitless} {
		for _, r := range set.list[set.find(from):] {
			all = append(all, LostRange{QueueID: id, From: max(from, r.from), To: r.to - 1, NoUnits: set == &q.unitless})
		}
	}
	slices.SortFunc(all, func(a, b LostRange) int { return cmp.Compare(a.From, b.From) })
	return all
}

// groups returns what each group had not read of the loss, by its saved offsets.
func (t *tally) groups(offsets *config.ConsumerOffsets, spans map[names.Queue]queueSpan, deleted *missed.Table) (all []GroupLoss) {
	ids := map[string][]int32{}
	for q := range t.queues {
		ids[q.Topic] = append(ids[q.Topic], q.ID)
	}
	for key, saved := range offsets.Table.All() {
		topic, group := config.SplitKey(key)
		if names.StoreGroup(group) || names.OfStore(topic) {
			continue
		}
		g := GroupLoss{Group: group, Topic: topic, Deleted: deleted.Of(pops.Key{Topic: topic, Name: group})}
		for _, id := range ids[topic] {
			q := names.Queue{Topic: topic, ID: id}
			offset, _ := saved.Get(id) // without one, the group has read nothing there
			g.Destroyed += t.queues[q].destroyedFrom(max(offset, spans[q].firstAtRisk()))
			g.NotQueued += t.queues[q].notQueued.countFrom(max(offset, spans[q].floor))
		}
		if g.Destroyed+g.NotQueued+g.Deleted > 0 {
			all = append(all, g)
		}
	}
	slices.SortFunc(all, func(a, b GroupLoss) int { return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group)) })
	return all
}
