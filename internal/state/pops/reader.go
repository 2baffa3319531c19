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

	lost      []Loss                  // including those that have had their remedy
	lostMarks map[Key]int64           // queue offset of the last record of marks that was lost while a group was open
	resets    map[GroupQueueKey]int64 // physical offset of the last MarkReset
	habits    map[Key]Mark
}

// pop joins a check point with its acknowledgements.
type pop struct {
	point       *Point // nil if only acknowledgements were found
	attempt     attempt
	open, acked []int64
	timers      []int64 // queue offsets of its records that wait in the timer
	queued      []Range // its records in the revive queues
	first, last int64   // offsets in the revive queue: of any of its records, and of the check point; notQueued for none
}

// attempt is what a check point says about its jobs.
type attempt struct {
	since             int64 // ms
	tries             int32
	failed, postponed bool
	lastError         string
}

const notQueued = math.MaxInt64

var timerQueue = names.Queue{Topic: names.TimerTopic}

// NewReader returns a reader that has read nothing.
func NewReader(src Source) *Reader {
	empty := State{
		Queues: map[GroupQueueKey]*GroupQueue{}, Unclean: map[Key]bool{}, HeldSince: map[Key]int64{}, Worked: map[Key]bool{},
		pops: map[revive.Pop]*pop{},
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
	tag := tagOf(record)
	if place, ok := revivePlace(record); ok {
		err = r.addRevive(record, place, at)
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

// revivePlace returns the revive queue in which a record lies, or for which it waits in the timer.
func revivePlace(r *commitlog.Record) (names.Queue, bool) {
	place := names.Queue{Topic: string(r.Topic), ID: r.QueueID}
	if place.Topic == names.TimerTopic {
		id, _ := strconv.ParseUint(string(message.Lookup(r.Properties, message.PropertyRealQueueID)), 10, 31) // else queue 0
		place = names.Queue{Topic: string(message.Lookup(r.Properties, message.PropertyRealTopic)), ID: int32(id)}
	}
	return place, strings.HasPrefix(place.Topic, names.RevivePrefix)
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

func (r *Reader) addRevive(stored *commitlog.Record, place names.Queue, at int64) error {
	decoded, err := revive.Decode(tagOf(stored), stored.Body)
	if err != nil {
		return err
	}
	p := r.state.pops[decoded.Pop]
	if p == nil {
		p = &pop{first: notQueued}
		r.state.pops[decoded.Pop] = p
	}
	if string(stored.Topic) == names.TimerTopic {
		p.timers, at = append(p.timers, at), notQueued
	} else {
		p.queued = append(p.queued, Range{place, at, at + 1})
	}
	p.first = min(p.first, at)
	if !decoded.CheckPoint {
		p.acked = append(p.acked, decoded.Offsets...)
		return nil
	}
	p.point, p.last = &Point{decoded.Pop, decoded.Invisible, decoded.Broker, place, decoded.Keyed}, at
	p.attempt = attempt{cmp.Or(decoded.Since, decoded.Time), decoded.Tries, decoded.Failed, decoded.Failed && decoded.Suspended, decoded.LastError}
	p.open = append(p.open, decoded.Offsets...)
	if stored.PhysicalOffset >= r.newest {
		r.newest, r.state.Newest = stored.PhysicalOffset, p.point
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
	s := &r.state
	r.addPoints()
	orders, err := LoadOrders(fsys)
	r.addOrders(orders)
	if err != nil {
		s.Unreadable = append(s.Unreadable, err)
	}
	for _, l := range r.lost {
		s.addLoss(l)
	}
	for _, gq := range s.Queues {
		if err := r.locate(gq); err != nil {
			return nil, err
		}
		if err := r.keepUnread(gq); err != nil {
			return nil, err
		}
	}
	s.findHeld()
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

// addPoints makes jobs of the messages that have a check point and no acknowledgement.
func (r *Reader) addPoints() {
	for id, p := range r.state.pops {
		gq := r.groupQueue(QueueKeyOf(id.Topic, id.Group, id.QueueID))
		gq.LastPop = max(gq.LastPop, id.Time)
		slices.Sort(p.open)
		p.open = slices.DeleteFunc(slices.Compact(p.open), func(at int64) bool { return slices.Contains(p.acked, at) })
		for _, at := range p.open {
			j := gq.job(at)
			isNewest := !slices.ContainsFunc(j.Points, func(other *Point) bool { return other.Time >= id.Time })
			if isNewest {
				a := &p.attempt
				j.Since, j.Deadline, j.Failed, j.Postponed = a.since, id.Time+p.point.Invisible, a.failed, a.postponed
				j.LastError = cmp.Or(a.lastError, j.LastError)
			}
			j.Points, j.Tries = append(j.Points, p.point), max(j.Tries, p.attempt.tries)
			j.Marked, j.Recorded, j.Stored, j.Keyed = false, true, false, j.Keyed || p.point.Keyed
		}
	}
}

// locate finds the records of a queue's jobs. A retry copy goes with the group's topic.
func (r *Reader) locate(gq *GroupQueue) error {
	if len(gq.Jobs) == 0 {
		return nil
	}
	topic := gq.StoredTopic()
	first, _ := r.src.Bounds(topic, gq.ID)
	floor, deletedAt := r.src.Floor(topic, gq.ID), r.src.DeletedAt(gq.Topic)
	for _, at := range slices.Sorted(maps.Keys(gq.Jobs)) {
		j := gq.Jobs[at]
		u, err := r.src.Unit(topic, gq.ID, at)
		j.Physical, j.Size = max(0, u.PhysicalOffset), u.Size
		if errors.Is(err, mappedfile.ErrOutOfRange) {
			j.Physical, j.Size = -1, 0
		} else if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
			return err
		}
		deletedWithTopic := j.Physical > 0 && j.Physical < deletedAt
		j.Gone = j.Physical < 0 || at < first
		j.Removed = at < floor || deletedWithTopic
	}
	return nil
}
