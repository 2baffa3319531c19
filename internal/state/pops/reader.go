package pops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Reader reads the jobs of all groups once. Call AddTimers, then AddQueues, and then Finish. In that order it misses no record
// that a running timer moves to its revive queue.
type Reader struct {
	state  State
	src    Source
	newest int64 // physical offset of state.Newest

	decoded revive.Record // the last one, whose memory the next uses again
	queue   *GroupQueue   // of decoded
	place   names.Queue   // the last revive queue

	lost      []Loss                  // including those that have had their remedy
	lostMarks map[Key]int64           // queue offset of the last record of marks that was lost while a group was open
	resets    map[GroupQueueKey]int64 // physical offset of the last MarkReset
	habits    map[Key]Mark
}

var timerQueue = names.Queue{Topic: names.TimerTopic}

// NewReader returns a reader that has read nothing.
func NewReader(src Source) *Reader {
	empty := State{
		Queues: map[GroupQueueKey]*GroupQueue{}, Unclean: map[Key]bool{}, HeldSince: map[Key]int64{}, Worked: map[Key]bool{},
		src: src,
	}
	return &Reader{src: src, state: empty, lostMarks: map[Key]int64{}, resets: map[GroupQueueKey]int64{}, habits: map[Key]Mark{}}
}

// NoHabits is the MarkHabits of a group whose habits are all in the table. Otherwise Offset is its order, Since its limit of attempts
// and Deadline its expiry, as package listing numbers them.
var NoHabits = Mark{Kind: MarkHabits}

// ReadHabits returns the last MarkHabits of each group, unless that is NoHabits. It reads only the journal.
func ReadHabits(ctx context.Context, src Source) (map[Key]Mark, error) {
	r := NewReader(src)
	err := r.addRanges(ctx, Journal(src))
	maps.DeleteFunc(r.habits, func(_ Key, m Mark) bool { return m == NoHabits })
	return r.habits, err
}

// AddTimers reads the check points and acknowledgements that wait in the timer.
func (r *Reader) AddTimers(ctx context.Context, index *timerindex.Index) error {
	for at := range index.Waiting(timerindex.Revives).All() {
		if err := r.read(ctx, timerQueue, at); err != nil {
			return err
		}
	}
	return nil
}

// AddQueues reads the revive queues and the marks.
func (r *Reader) AddQueues(ctx context.Context) error {
	r.state.ranges = Unrevived(r.src)
	return r.addRanges(ctx, append(r.state.ranges, Journal(r.src))...)
}

func (r *Reader) addRanges(ctx context.Context, ranges ...Range) error {
	for _, q := range ranges {
		for at := range state.Offsets(r.src, q.Topic, q.ID, q.From, q.To) {
			if err := r.read(ctx, q.Queue, at); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Reader) read(ctx context.Context, q names.Queue, at int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	record, err := r.src.Record(q.Topic, q.ID, at)
	if record != nil {
		r.add(record, q, at)
		return nil
	}
	if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	r.lose(q, at, err)
	return nil
}

// Add takes in a record that its queue lacks so far. It ignores records that are not about jobs.
func (r *Reader) Add(record *commitlog.Record) {
	r.add(record, names.Queue{Topic: string(record.Topic), ID: record.QueueID}, record.QueueOffset)
}

func (r *Reader) add(record *commitlog.Record, q names.Queue, at int64) {
	var err error
	tag, isRevive := r.route(record)
	if isRevive {
		err = r.addRevive(record, tag, at)
	} else if q.Topic == names.JobsTopic {
		err = r.addMarks(record)
	}
	if err == nil {
		return
	}
	err = fmt.Errorf("topic %s, queue offset %d, physical offset %d: %w", q.Topic, at, record.PhysicalOffset, err)
	if tag == revive.TagAck || tag == revive.TagBatchAck {
		r.state.Unreadable = append(r.state.Unreadable, err)
	} else {
		r.lose(q, at, err)
	}
}

func tagOf(r *commitlog.Record) string {
	return string(message.Lookup(r.Properties, message.PropertyTags))
}

// tagText allocates nothing for a check point.
func tagText(tag []byte) string {
	if string(tag) == revive.TagCheckPoint {
		return revive.TagCheckPoint
	}
	return string(tag)
}

// route returns the tag of a record, and reports whether it lies in a revive queue, or waits for one in the timer. It sets r.place.
func (r *Reader) route(record *commitlog.Record) (tag string, isRevive bool) {
	var tags, realTopic, realID []byte
	for rest := record.Properties; len(rest) > 0; { // one pass is faster than three lookups
		var name, value []byte
		name, value, rest = timerindex.CutProperty(rest)
		if len(value) == 0 {
			continue
		}
		switch string(name) {
		case message.PropertyTags:
			tags = value
		case message.PropertyRealTopic:
			realTopic = value
		case message.PropertyRealQueueID:
			realID = value
		}
	}
	topic, id := record.Topic, record.QueueID
	if string(topic) == names.TimerTopic {
		number, _ := strconv.ParseUint(string(realID), 10, 31) // else queue 0
		topic, id = realTopic, int32(number)
	}
	if string(topic) != r.place.Topic {
		r.place.Topic = string(topic)
	}
	r.place.ID = id
	return tagText(tags), strings.HasPrefix(r.place.Topic, names.RevivePrefix)
}

// lose handles a record that cannot be used. err is nil for a filler or a deleted record.
func (r *Reader) lose(q names.Queue, at int64, err error) {
	if err != nil {
		r.state.Unreadable = append(r.state.Unreadable, err)
	}
	if q.Topic == names.JobsTopic { // it may have been a reset, after which finished jobs come again
		for _, gq := range r.state.Queues {
			clear(gq.Done)
		}
		for k := range r.state.Unclean {
			r.lostMarks[k] = at
		}
		return
	}
	u, _ := r.src.Unit(q.Topic, q.ID, at) // an empty unit has no tag
	isAck := hasTag(u, revive.TagAck) || hasTag(u, revive.TagBatchAck)
	if err != nil && !isAck {
		r.lost = append(r.lost, Loss{Range{q, at, at + 1}, AllGroups, err})
	}
}

func (r *Reader) groupQueue(k GroupQueueKey) *GroupQueue {
	gq := r.state.Queues[k]
	if gq == nil {
		gq = &GroupQueue{GroupQueueKey: k, Saved: -1, Jobs: map[int64]*Job{}, Done: map[int64]bool{}}
		topic := k.StoredTopic()
		if at, ok := r.src.Offset(topic, k.Name, k.ID); ok {
			gq.Saved = max(-1, at)
		}
		gq.Next = Resume(r.src, topic, k.ID, gq.Saved)
		r.state.Queues[k] = gq
	}
	return gq
}

func (gq *GroupQueue) job(at int64) *Job {
	if gq.Jobs[at] == nil {
		gq.Jobs[at] = &Job{Offset: at}
	}
	return gq.Jobs[at]
}

func (r *Reader) addRevive(stored *commitlog.Record, tag string, at int64) error {
	d := &r.decoded
	last := d.Pop
	if err := d.Decode(tag, stored.Body); err != nil {
		r.queue = nil
		return err
	}
	if r.queue == nil || d.Topic != last.Topic || d.Group != last.Group || d.QueueID != last.QueueID {
		r.queue = r.groupQueue(QueueKeyOf(d.Topic, d.Group, d.QueueID))
	}
	point := r.queue.addEntry(d, r.place, at, string(stored.Topic) != names.TimerTopic)
	if d.CheckPoint && stored.PhysicalOffset >= r.newest {
		r.newest, r.state.Newest = stored.PhysicalOffset, point
	}
	return nil
}

func (r *Reader) addMarks(record *commitlog.Record) error {
	k, marks, err := DecodeMarks(record.Body)
	if len(marks) > 0 {
		marks[0].LastError = storedError(record)
	}
	physical := record.PhysicalOffset
	deleted := physical < r.src.DeletedAt(k.Topic)
	outlivesTopic := func(m Mark) bool { return m.Kind == MarkRestored || m.Kind == MarkHabits || m.isAboutLetters() }
	if deleted && !slices.ContainsFunc(marks, outlivesTopic) {
		r.state.Void = append(r.state.Void, record.QueueOffset)
	}
	for _, m := range marks {
		switch {
		case m.Kind == MarkRestored:
			r.state.Restored = append(r.state.Restored, m)
		case m.Kind == MarkHabits:
			r.habits[k] = m
		case m.Kind == MarkLost && !deleted:
			q := names.Queue{Topic: k.TopicOf(m.Queue.From), ID: m.Queue.ID}
			r.lost = append(r.lost, Loss{Range: Range{q, m.Offset, m.Offset + 1}, Of: k})
		case !deleted || m.isAboutLetters():
			r.addMark(r.groupQueue(GroupQueueKey{k, m.Queue}), m, physical)
		}
	}
	return err
}

func (r *Reader) addMark(gq *GroupQueue, m Mark, physical int64) {
	switch m.Kind {
	case MarkLimit:
		r.state.Unclean[gq.Key], r.state.Worked[gq.Key] = true, true
		r.state.HeldSince[gq.Key] = cmp.Or(r.state.HeldSince[gq.Key], m.Since)
		gq.Limit = max(gq.Limit, m.Offset)
	case MarkClosed:
		delete(r.state.Unclean, gq.Key)
		delete(r.state.HeldSince, gq.Key)
	case MarkHeld:
		if m.Offset >= gq.Next {
			gq.job(m.Offset).hold(m)
		}
	case MarkDone:
		delete(gq.Jobs, m.Offset)
		if m.Offset >= gq.Next && r.precedes(names.Queue{Topic: gq.StoredTopic(), ID: gq.ID}, m.Offset, physical) {
			gq.Done[m.Offset] = true
		}
	case MarkCancelled:
		if m.Tries == 0 && gq.Done[m.Offset] {
			gq.Cancelled.Add(m.Offset)
		}
	case MarkPassed:
		gq.Rewound = gq.Saved < m.Offset
		maps.DeleteFunc(gq.Done, func(at int64, _ bool) bool { return at < m.Offset })
		maps.DeleteFunc(gq.Jobs, func(at int64, _ *Job) bool { return at < m.Offset })
	case MarkReset:
		gq.Rewound = max(0, gq.Saved) < m.Offset
		gq.PendingBefore = 0
		r.resets[gq.GroupQueueKey] = physical
		clear(gq.Done)
		clear(gq.Cancelled)
		clear(gq.Jobs)
	case MarkPending:
		gq.PendingBefore = max(gq.PendingBefore, m.Offset)
	case MarkFailed, MarkPostponed:
		if j := gq.Jobs[m.Offset]; j != nil {
			j.Failed, j.Postponed = true, m.Kind == MarkPostponed
		}
	case MarkEnded, MarkRedriven, MarkMoved, MarkFollowed, MarkLetterRedriven, MarkLetterCancelled, MarkLetterMoved:
		r.addReset(gq, m, physical)
	case MarkRestored, MarkLost, MarkHabits: // they concern no queue
	}
}

// precedes reports whether the message at a queue offset may lie before a physical offset. A repair can make a queue use the
// offsets of deleted messages again, and their marks must not hide the new ones.
func (r *Reader) precedes(q names.Queue, at, physical int64) bool {
	if u, err := r.src.Unit(q.Topic, q.ID, at); err == nil {
		return u.PhysicalOffset < physical
	}
	_, end := r.src.Bounds(q.Topic, q.ID)
	return at < end
}

func (j *Job) hold(m Mark) {
	j.Tries, j.Since, j.Deadline = m.Tries, m.Since, cmp.Or(m.Deadline, m.Since)
	j.Marked, j.Recorded, j.Failed, j.Postponed = true, m.Deadline != 0, false, false
	j.LastError = cmp.Or(m.LastError, j.LastError)
}

// Finish reads the ordered pops from a store's files, and returns the result.
func (r *Reader) Finish(fsys mappedfile.FS) (*State, error) {
	s, err := r.Join(fsys)
	if err != nil {
		return nil, err
	}
	return s, s.Fill()
}

// Join is Finish for a caller that may not need a map of all jobs. Until [State.Fill], only [State.ListJobs] knows them.
func (r *Reader) Join(fsys mappedfile.FS) (*State, error) {
	s := &r.state
	for _, gq := range s.Queues {
		slices.SortFunc(gq.entries, compareEntries)
	}
	orders, err := LoadOrders(fsys)
	if err != nil {
		s.Unreadable = append(s.Unreadable, err)
	}
	if err := r.addOrders(orders); err != nil {
		return nil, err
	}
	for _, l := range r.lost {
		s.addLoss(l)
	}
	for _, gq := range s.Queues {
		if err := r.keepUnread(gq); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// keepUnread makes retention keep the unread messages before a lost record of marks. It may have said that they are jobs.
func (r *Reader) keepUnread(gq *GroupQueue) error {
	lost, ok := r.lostMarks[gq.Key]
	if !ok || gq.From != FromTopic {
		return nil
	}
	later := Range{names.Queue{Topic: names.JobsTopic}, lost + 1, Journal(r.src).To}
	at, next, err := nextUnit(r.src, later)
	if at == later.To {
		next.PhysicalOffset = math.MaxInt64
	}
	if err != nil || r.resets[gq.GroupQueueKey] >= next.PhysicalOffset {
		return err
	}
	end, err := Seek(r.src, names.Queue{Topic: gq.Topic, ID: gq.ID}, next.PhysicalOffset)
	gq.PendingBefore = max(gq.PendingBefore, end)
	return err
}
