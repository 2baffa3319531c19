package pops

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Resets is what resets, redrives and the deletion of a group have left in one of its queues. All offsets are queue offsets.
type Resets struct {
	Ended      int64 // the retries before it belong to a deleted group
	Redriven   int64 // in queue 0 of FromRetry: the topic's dead letters before it were redriven
	ResetAt    int64 // ms: RocketMQ's ordered pops up to then have ended
	Target     int64 // of the last reset
	Unfollowed bool  // no pull consumer has read from Target yet

	// Letters holds, in the same queue as Redriven, the dead letters that have ended one by one, with the kinds of their marks.
	Letters map[int64]MarkKind
}

// Clone returns a copy that shares nothing with s.
func (s *Resets) Clone() Resets {
	c := *s
	c.Letters = maps.Clone(s.Letters)
	return c
}

// OfLetters returns the part of s that outlives the group's topic.
func (s *Resets) OfLetters() Resets { return Resets{Redriven: s.Redriven, Letters: s.Letters} }

// HasEndedLetters reports whether any dead letter was redriven, cancelled or moved.
func (s *Resets) HasEndedLetters() bool { return s.Redriven > 0 || len(s.Letters) > 0 }

// EndOfLetter returns how the dead letter at a queue offset has ended, as the kind of a single mark, or 0 if it is still dead.
func (s *Resets) EndOfLetter(at int64) MarkKind {
	kind := s.Letters[at]
	if kind == 0 && at < s.Redriven {
		return MarkLetterRedriven
	}
	return kind
}

// Apply takes in a mark of one of the kinds that concern it.
func (s *Resets) Apply(m Mark) {
	switch m.Kind { //nolint:exhaustive // the others concern jobs
	case MarkEnded:
		s.Ended = m.Offset
	case MarkRedriven:
		s.Redriven = m.Offset
	case MarkLetterRedriven, MarkLetterCancelled, MarkLetterMoved:
		if s.Letters == nil {
			s.Letters = map[int64]MarkKind{}
		}
		s.Letters[m.Offset] = m.Kind
	case MarkMoved, MarkFollowed:
		s.ResetAt, s.Target, s.Unfollowed = cmp.Or(m.Since, s.ResetAt), m.Offset, m.Kind == MarkMoved
	}
}

// Marks returns the marks that restore the part of s that still matters. It forgets the dead letters that retention has deleted.
func (s *Resets) Marks(src Source, key GroupQueueKey) (marks []Mark) {
	if first, end := src.Bounds(key.StoredTopic(), key.ID); first < min(s.Ended, end) {
		marks = append(marks, Mark{Kind: MarkEnded, Queue: key.QueueKey, Offset: s.Ended})
	}
	first, end := src.Bounds(key.DeadLetters(), 0)
	if first < min(s.Redriven, end) {
		marks = append(marks, Mark{Kind: MarkRedriven, Queue: key.QueueKey, Offset: s.Redriven})
	}
	maps.DeleteFunc(s.Letters, func(at int64, _ MarkKind) bool { return at < first })
	for _, at := range slices.Sorted(maps.Keys(s.Letters)) {
		marks = append(marks, Mark{Kind: s.Letters[at], Queue: key.QueueKey, Offset: at})
	}
	if at, ok := src.Offset(key.Topic, key.Name, key.ID); s.Unfollowed && ok && at == s.Target {
		marks = append(marks, Mark{Kind: MarkMoved, Queue: key.QueueKey, Offset: s.Target, Since: s.ResetAt})
	}
	return marks
}

// addReset keeps a mark from hiding later records, in a queue that has become shorter or has begun again.
func (r *Reader) addReset(gq *GroupQueue, m Mark, physical int64) {
	q := names.Queue{Topic: gq.StoredTopic(), ID: gq.ID}
	if m.isAboutLetters() {
		q = names.Queue{Topic: gq.DeadLetters()}
	}
	if m.Kind == MarkEnded || m.Kind == MarkRedriven {
		if later, err := Seek(r.src, q, physical); err == nil {
			m.Offset = min(m.Offset, later)
		}
	} else if m.isAboutLetters() && !r.precedes(q, m.Offset, physical) {
		return
	}
	gq.Apply(m)
	gq.Next = max(gq.Next, gq.Ended)
}

// ReadMarks returns what the marks alone say.
func ReadMarks(ctx context.Context, src Source) (*State, error) {
	r := NewReader(src)
	return &r.state, r.addRanges(ctx, Journal(src))
}

// IsDone reports whether a mark has ended the message at a queue offset.
func (gq *GroupQueue) IsDone(at int64) bool { return gq.Done[at] || at < gq.Ended }

// Letters returns what has become of the dead letters of a group and topic.
func (s *State) Letters(k Key) *Resets {
	if gq := s.Queues[k.Queue(FromRetry, 0)]; gq != nil {
		return &gq.Resets
	}
	return new(Resets)
}

// ScheduledRetry returns the place that marks give to a record of a delay level, if it is the retry of a pull consumer.
func ScheduledRetry(r *commitlog.Record) (Place, bool) {
	topic := message.Lookup(r.Properties, message.PropertyRealTopic)
	group, ok := bytes.CutPrefix(topic, []byte(names.RetryPrefix))
	if !ok || !origin.IsFor(string(group), string(topic), message.Properties(r.Properties)) {
		return Place{}, false
	}
	return Place{Key{Name: string(group)}.Scheduled().Queue(FromTopic, r.QueueID), r.QueueOffset}, true
}

// HasEnded reports whether a record of a delay level is a retry that a reset or a deletion has ended.
func (s *State) HasEnded(r *commitlog.Record) bool {
	p, ok := ScheduledRetry(r)
	return ok && s.Queues[p.GroupQueueKey] != nil && s.Queues[p.GroupQueueKey].IsDone(p.Offset)
}
