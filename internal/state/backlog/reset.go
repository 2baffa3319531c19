package backlog

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Reset moves a group in some queues of a topic.
type Reset struct {
	Moves []Move // sorted by id
	// Time is the store time that the targets stand for, in ms. No work from then on is skipped, even if its message has expired.
	Time int64
	// OnlyBack lowers each target to where the group is, and skips nothing.
	OnlyBack bool
	// Partial is set unless Moves has all queues.
	Partial bool
}

// Move is a reset in one queue.
type Move struct {
	Span
	To int64
	// Plan sets the rest.
	From  int64 // the queue offset after the last message that the group has received
	Skips bool  // the unfinished work before To ends
	// Young is the queue offset of the first job before First that was stored at Reset.Time or later, or First. Retention has
	// kept such jobs singly. No target can lie before them, so only their time tells whether the reset passes them.
	Young int64
}

// Ends reports whether the move replays or skips the job at a queue offset.
func (m *Move) Ends(at int64) bool {
	isSkipped := m.Skips && m.passes(at)
	return isSkipped || at >= m.To
}

// passes reports whether the job at a queue offset lies before the target.
func (m *Move) passes(at int64) bool {
	if at < m.First {
		return at < m.Young
	}
	return at < m.To
}

// justNow is the age in ms up to which a time means the present. mqadmin sends "now" as the time at which it has started.
const justNow = 10_000

// Plan completes the moves of a reset, and returns the work that it ends.
//
// Work at or after a target ends, because its message comes again. Work before a target ends if the queue moves forward. A queue
// that stays where it is follows the others. If none moves, the reset skips only up to the present or past a blocked order.
// So a rewind loses nothing if it is repeated, or finds the topic quiet.
func (v *View) Plan(ctx context.Context, k pops.Key, r *Reset) (ended []Work, _ error) {
	back, forward, atEnd := false, false, r.Time >= v.Now-justNow
	for i := range r.Moves {
		m := &r.Moves[i]
		var begun bool
		m.Young = v.firstYoung(k, m.Span, r.Time)
		m.From, begun = v.position(k, m.Span)
		if r.OnlyBack && begun {
			m.To = min(m.To, m.From)
		}
		back = back || m.To < m.From
		forward = forward || m.To > m.From || v.isBlocked(k, m)
		atEnd = atEnd && m.To >= m.End
	}
	mayRewind := r.OnlyBack || back
	goesAhead := forward || atEnd
	allSkip := goesAhead && !mayRewind
	for i := range r.Moves {
		m := &r.Moves[i]
		m.Skips = m.To > m.From || allSkip
	}
	work, err := v.Unfinished(ctx, k)
	for i := 0; i < len(work) && err == nil; i++ {
		var ends bool
		if ends, err = v.ends(k, r, &work[i]); ends {
			ended = append(ended, work[i])
		}
	}
	return ended, err
}

// firstYoung returns Move.Young. In doubt a job is young.
func (v *View) firstYoung(k pops.Key, span Span, time int64) int64 {
	for _, at := range slices.Sorted(maps.Keys(v.groupQueue(k.Queue(pops.FromTopic, span.ID)).Jobs)) {
		if at >= span.First || time == math.MaxInt64 {
			break
		}
		if r, _ := v.Record(k.Topic, span.ID, at); r == nil || r.StoreTimestamp >= time {
			return at
		}
	}
	return span.First
}

// isBlocked reports whether an ordered job stands between the group and its target, unless the last reset has kept that job.
func (v *View) isBlocked(k pops.Key, m *Move) bool {
	gq := v.groupQueue(k.Queue(pops.FromTopic, m.ID))
	for at, j := range gq.Jobs {
		if m.passes(at) && j.Marked && j.Since > gq.ResetAt {
			return true
		}
	}
	return false
}

// position returns Move.From, and whether the group has a place in the queue.
func (v *View) position(k pops.Key, span Span) (from int64, begun bool) {
	gq := v.groupQueue(k.Queue(pops.FromTopic, span.ID))
	from = gq.Next
	for at := range gq.Jobs {
		from = max(from, at+1)
	}
	for at := range gq.Done {
		if !gq.Cancelled[at] {
			from = max(from, at+1)
		}
	}
	_, begun = v.Offset(k.Topic, k.Name, span.ID)
	return min(max(from, span.First), span.End), begun || from > 0
}

// ends reports whether a reset replays or skips a message. In doubt the work stays.
func (v *View) ends(k pops.Key, r *Reset, w *Work) (bool, error) {
	o, moves := w.Original, r.Moves
	i, found := slices.BinarySearchFunc(moves, o.QueueID, func(m Move, id int32) int { return cmp.Compare(m.ID, id) })
	switch {
	case found && o.Offset >= 0:
		moves = moves[i : i+1]
	case r.Partial:
		return false, nil
	}
	skips := !r.OnlyBack && !slices.ContainsFunc(moves, func(m Move) bool { return !m.Skips })
	switch {
	case !w.IsCopy():
		return found && moves[0].Ends(o.Offset), nil
	case found && o.Offset >= moves[0].To:
		first, err := state.Intact(v, k.Topic, o.QueueID, o.Offset) // without it, the copy is all that is left
		return first != nil && first.StoreTimestamp == o.StoreTime, err
	case o.Offset < 0 && replaysAll(moves):
		return true, nil
	}
	return skips && o.StoreTime < r.Time, nil
}

// replaysAll reports whether a topic has had messages, and all of them come again.
func replaysAll(moves []Move) bool {
	return slices.ContainsFunc(moves, func(m Move) bool { return m.End > 0 }) && !slices.ContainsFunc(moves, func(m Move) bool { return m.To > 0 })
}
