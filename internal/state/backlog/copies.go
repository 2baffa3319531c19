package backlog

import (
	"context"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Copy is a retry or a dead letter.
type Copy struct {
	At, Physical int64 // its queue offset and its physical offset
	Original     Original
	First        FirstLetter
}

// FirstLetter is the record of a dead letter before an earlier release has moved it.
type FirstLetter struct {
	Time int64 // its store time, ms
	At   int64 // its queue offset
}

// String returns the value of the property reserved.FirstLetter.
func (f FirstLetter) String() string {
	return strconv.FormatInt(f.Time, 10) + " " + strconv.FormatInt(f.At, 10)
}

// FirstLetterOf returns the first record of a dead letter, and whether that is another one than r.
func FirstLetterOf(r *commitlog.Record) (_ FirstLetter, moved bool) {
	time, at, _ := strings.Cut(propertyOf(r, reserved.FirstLetter), " ")
	if f := (FirstLetter{number(time, 63), number(at, 63)}); f.Time >= 0 && f.At >= 0 {
		return f, true
	}
	return FirstLetter{r.StoreTimestamp, r.QueueOffset}, false
}

// Copies remembers whose the records of some queues are, and where the fillers are, so that each is read once.
// The zero value is ready to use. Replace it after a cut of the log.
type Copies struct {
	windows map[windowKey]*window
	blocks  map[blockKey]*block
}

// windowKey names a queue and the group that reads it. All groups share the window of a delay level.
type windowKey struct {
	names.Queue
	group string
}

// window holds the copies between two queue offsets. A copy that names no topic has an empty one in its key.
type window struct {
	from, to int64
	copies   map[pops.Key][]Copy
	byJob    map[pops.Key]*letterIndex // of the groups that were asked about single jobs
}

// letterIndex has the queue offsets of the dead letters of each job. It may list letters that are gone.
type letterIndex struct {
	places map[jobid.ID][]int64
	next   int64 // queue offset of the first letter that it lacks
}

// read returns the copies in a queue from a queue offset on. The result is valid until the next call.
func (c *Copies) read(ctx context.Context, src Source, q windowKey, from int64) (map[pops.Key][]Copy, error) {
	first, end := src.Bounds(q.Topic, q.ID)
	if from = max(from, first, src.Floor(q.Topic, q.ID)); from >= end {
		delete(c.windows, q)
		return nil, nil
	}
	w := c.windows[q]
	if w == nil || from < w.from || from >= w.to || end < w.to {
		if c.windows == nil {
			c.windows = map[windowKey]*window{}
		}
		w = &window{from: from, to: from, copies: map[pops.Key][]Copy{}}
		c.windows[q] = w
	}
	for w.dropBefore(from); w.to < end && ctx.Err() == nil; w.to++ {
		if w.to = state.SkipGap(src, q.Topic, q.ID, w.to); w.to >= end {
			break
		}
		r, err := state.Intact(src, q.Topic, q.ID, w.to)
		if err != nil {
			return nil, err
		}
		if r == nil {
			continue
		}
		if k, ok := ownerOf(r, q); ok {
			c := Copy{At: w.to, Physical: r.PhysicalOffset}
			c.First, _ = FirstLetterOf(r)
			c.Original = findOriginal(src, k.Topic, r)
			w.copies[k] = append(w.copies[k], c)
		}
	}
	return w.copies, ctx.Err()
}

// Forget frees the copies that retention has taken, and the windows of the queues that have lost all records which they describe.
func (c *Copies) Forget(src Source, isGone func(names.Queue, Copy) bool) {
	c.forgetBlocks(src)
	for q, w := range c.windows {
		for k, list := range w.copies {
			if w.copies[k] = slices.DeleteFunc(slices.Clone(list), func(c Copy) bool { return isGone(q.Queue, c) }); len(w.copies[k]) == 0 {
				delete(w.copies, k)
			}
		}
		if first, end := src.Bounds(q.Topic, q.ID); first >= min(w.to, end) {
			delete(c.windows, q)
		}
	}
}

func (w *window) dropBefore(from int64) {
	if from == w.from {
		return
	}
	w.from = from
	for k, list := range w.copies {
		if w.copies[k] = since(list, from); len(w.copies[k]) == 0 {
			delete(w.copies, k)
		}
	}
}

// since returns the copies from a queue offset on.
func since(list []Copy, at int64) []Copy {
	return list[sort.Search(len(list), func(i int) bool { return list[i].At >= at }):]
}

// ownerOf returns the topic and the group of a copy.
func ownerOf(r *commitlog.Record, q windowKey) (k pops.Key, ok bool) {
	topic, group := q.Topic, q.group
	if topic == names.ScheduleTopic {
		place, ok := pops.ScheduledRetry(r)
		group = place.Name
		if !ok {
			return k, false
		}
	} else if strings.HasPrefix(topic, names.RetryPrefix) {
		if pops.IsParked(r) || !origin.IsFor(group, topic, message.Properties(r.Properties)) {
			return k, false
		}
	}
	if !names.OfGroup([]byte(topic)) && topic != names.ScheduleTopic && propertyOf(r, reserved.Owner) != group { // a topic that a user has chosen
		return k, false
	}
	k, from := pops.KeyOf(topic, group)
	if from == pops.FromTopic { // a dead letter of POP can name its retry topic
		k, _ = pops.KeyOf(propertyOf(r, message.PropertyRetryTopic), group)
	}
	return k, true
}

// DeadLetters returns the dead letters of a group and topic that were neither redriven nor cancelled, in their order. The list
// never changes.
func (v *View) DeadLetters(ctx context.Context, k pops.Key) ([]Copy, error) {
	list, err := v.lettersSinceRedrive(ctx, k)
	if ended := v.Jobs.Letters(k).Letters; len(ended) > 0 {
		list = slices.DeleteFunc(slices.Clone(list), func(c Copy) bool { return ended[c.At] != 0 })
	}
	return list, err
}

// DeadLettersOf is DeadLetters for one job. It can have several after a rewind.
func (v *View) DeadLettersOf(ctx context.Context, k pops.Key, id jobid.ID) ([]Copy, error) {
	letters, err := v.lettersSinceRedrive(ctx, k)
	found := v.Copies.ofJob(windowKey{names.Queue{Topic: k.DeadLetters()}, k.Name}, k, letters, id)
	return slices.DeleteFunc(found, func(c Copy) bool { return v.Jobs.Letters(k).EndOfLetter(c.At) != 0 }), err
}

// LettersAttribute and a topic name the attribute of a group that holds the topic which the user has chosen for those dead letters.
// Only the tools read it.
const LettersAttribute = "rocketstore.letters."

// LettersIn returns the dead letters of one job that its group has sent to a topic of the user's choice.
func (v *View) LettersIn(ctx context.Context, topic string, k pops.Key, id jobid.ID) ([]Copy, error) {
	q := windowKey{names.Queue{Topic: topic}, k.Name}
	all, err := v.Copies.read(ctx, v.Source, q, 0)
	return v.Copies.ofJob(q, k, all[k], id), err
}

// ofJob returns those of a group's letters that belong to one job. Only the first call looks at all of them.
func (c *Copies) ofJob(q windowKey, k pops.Key, letters []Copy, id jobid.ID) (found []Copy) {
	if len(letters) == 0 {
		return nil
	}
	w := c.windows[q]
	if w.byJob == nil {
		w.byJob = map[pops.Key]*letterIndex{}
	}
	const idsOfLetter = 2
	index := w.byJob[k]
	if index == nil || len(index.places) > 2*idsOfLetter*len(letters) { // most of its letters are gone
		index = &letterIndex{places: map[jobid.ID][]int64{}}
		w.byJob[k] = index
	}
	for _, letter := range since(letters, index.next) {
		for id := range letter.Original.IDs {
			index.places[id] = append(index.places[id], letter.At)
		}
		index.next = letter.At + 1
	}
	for _, at := range index.places[id] {
		if rest := since(letters, at); len(rest) > 0 && rest[0].At == at {
			found = append(found, rest[0])
		}
	}
	return found
}

// lettersSinceRedrive returns the dead letters after the last redrive of all. A message without room for more properties names no
// topic. It counts if the group reads no other topic.
func (v *View) lettersSinceRedrive(ctx context.Context, k pops.Key) ([]Copy, error) {
	all, err := v.Copies.read(ctx, v.Source, windowKey{names.Queue{Topic: k.DeadLetters()}, k.Name}, 0)
	list := all[k]
	if nameless := all[pops.Key{Name: k.Name}]; len(nameless) > 0 && slices.Equal(Topics(k.Name, v.OffsetTopics(k.Name)), []string{k.Topic}) {
		list = slices.Concat(list, nameless)
		slices.SortFunc(list, func(a, b Copy) int { return int(a.At - b.At) })
	}
	return since(list, v.Jobs.Letters(k).Redriven), err
}

// DeadTopics returns the topics that the dead letters of a group name, in no order.
func (v *View) DeadTopics(ctx context.Context, group string) (topics []string, _ error) {
	all, err := v.Copies.read(ctx, v.Source, windowKey{names.Queue{Topic: names.DeadLetterPrefix + group}, group}, 0)
	for k := range all {
		if message.ValidTopic(k.Topic) {
			topics = append(topics, k.Topic)
		}
	}
	return topics, err
}

// EndedLetters returns how many dead letters of a group and topic were redriven, cancelled or moved, and are still in their queue.
func (v *View) EndedLetters(ctx context.Context, k pops.Key) (n int64, _ error) {
	letters := v.Jobs.Letters(k)
	if !letters.HasEndedLetters() {
		return 0, nil
	}
	all, err := v.Copies.read(ctx, v.Source, windowKey{names.Queue{Topic: k.DeadLetters()}, k.Name}, 0)
	for _, c := range all[k] {
		if letters.EndOfLetter(c.At) != 0 {
			n++
		}
	}
	return n, err
}

// Topics returns the sorted topics that a group consumes, given those in which it has offsets.
func Topics(group string, withOffsets []string) (topics []string) {
	for _, topic := range withOffsets {
		if k, _ := pops.KeyOf(topic, group); k != k.Pulled() {
			topics = append(topics, k.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
