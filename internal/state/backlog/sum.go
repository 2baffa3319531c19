package backlog

import (
	"cmp"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Span is the part of a queue that has messages: from the queue offset First to before End.
type Span struct {
	ID         int32
	First, End int64
}

// Counts holds the numbers of unfinished messages.
type Counts struct {
	Unread, InFlight, Retrying int64
	// Scheduled and SentBack are the parts of Retrying in those stages.
	Scheduled, SentBack int64
}

// Lag returns the number of unfinished messages. It leaves out those in the retry topic of pull consumers, which has its own lag.
func (c *Counts) Lag() int64 { return c.Unread + c.InFlight + c.Retrying - c.SentBack }

func (c *Counts) add(s Stage) {
	switch s {
	case InFlight:
		c.InFlight++
	case Released:
		c.Unread++
	case Failed, Copied:
		c.Retrying++
	case Scheduled:
		c.Retrying, c.Scheduled = c.Retrying+1, c.Scheduled+1
	case SentBack:
		c.Retrying, c.SentBack = c.Retrying+1, c.SentBack+1
	}
}

// Queue is the backlog in one queue. A retry counts in the queue of its original, or else in the first one.
type Queue struct {
	Span
	Counts
	// Unfinished is the queue offset of the first unfinished message that the queue has, or End. A kept one may lie before First.
	Unfinished int64
	// Kept is the part of Unread that lies before First.
	Kept int64
	// Lost counts the messages that the group would have yet to read, if damage or a cut had not taken them.
	Lost int64
}

// Sum is the backlog of a group in a topic.
type Sum struct {
	Counts
	Queues []Queue
	// OldestCopy is the lowest store time among the originals of retries, in ms, or 0.
	OldestCopy int64
}

// Sum adds the unread messages of some queues to a group's work. The spans must be sorted by id.
func (v *View) Sum(k pops.Key, spans []Span, work []Work) (s Sum) {
	for _, span := range spans {
		q := v.unread(k, span)
		s.Queues, s.Unread = append(s.Queues, q), s.Unread+q.Unread
	}
	for _, w := range work {
		s.add(w.Stage)
		if w.IsCopy() {
			s.OldestCopy = min(cmp.Or(s.OldestCopy, w.Original.StoreTime), w.Original.StoreTime)
		}
		if i, found := w.CountsIn(spans); found {
			q := &s.Queues[i]
			q.add(w.Stage)
			if !w.IsCopy() || w.Original.Offset >= q.First {
				q.Unfinished = min(q.Unfinished, w.Original.Offset)
			}
		} else if len(spans) > 0 {
			s.Queues[i].add(w.Stage)
		}
	}
	return s
}

// CountsIn returns the index of the span in whose lag the work counts, and whether that is the queue of its original.
func (w *Work) CountsIn(spans []Span) (int, bool) {
	if i, found := slices.BinarySearchFunc(spans, w.Original.QueueID, func(q Span, id int32) int { return cmp.Compare(q.ID, id) }); found {
		return i, true
	}
	return 0, false
}

// IsUnread returns a test for the queue offsets that [View.Unread] yields. It outlasts the view's source.
func (v *View) IsUnread(k pops.Key, span Span) func(at int64) bool {
	gq := v.groupQueue(k.Queue(pops.FromTopic, span.ID))
	kept := slices.Collect(v.keptUnread(gq, span.First))
	return func(at int64) bool {
		_, isKept := slices.BinarySearch(kept, at)
		isAhead := max(gq.Next, span.First) <= at && at < span.End && !gq.Done[at] && gq.Jobs[at] == nil
		return isKept || isAhead
	}
}

// Unread yields the queue offsets of the messages that Sum counts as unread, apart from the work of the stage Released. It also
// yields those of lost messages. The result outlasts the view's source.
func (v *View) Unread(k pops.Key, span Span) iter.Seq[int64] {
	gq := v.groupQueue(k.Queue(pops.FromTopic, span.ID))
	kept := slices.Collect(v.keptUnread(gq, span.First))
	return func(yield func(int64) bool) {
		for _, at := range kept {
			if !yield(at) {
				return
			}
		}
		for at := max(gq.Next, span.First); at < span.End; at++ {
			if isUnread := !gq.Done[at] && gq.Jobs[at] == nil; isUnread && !yield(at) {
				return
			}
		}
	}
}

func (v *View) unread(k pops.Key, span Span) Queue {
	gq := v.groupQueue(k.Queue(pops.FromTopic, span.ID))
	next := min(max(gq.Next, span.First), span.End)
	q := Queue{Span: span, Unread: span.End - next, Unfinished: next}
	for at := range gq.Done {
		if next <= at && at < span.End && gq.Jobs[at] == nil {
			q.Unread--
		}
	}
	for at := range gq.Jobs {
		if next <= at && at < span.End {
			q.Unread--
		}
	}
	for at := range v.Lost(names.Queue{Topic: k.Topic, ID: span.ID}, next, span.End) {
		if !gq.Done[at] && gq.Jobs[at] == nil {
			q.Unread, q.Lost = q.Unread-1, q.Lost+1
		}
	}
	for q.Unfinished < span.End && gq.Done[q.Unfinished] {
		q.Unfinished++
	}
	for at := range v.keptUnread(gq, span.First) {
		q.Kept, q.Unread, q.Unfinished = q.Kept+1, q.Unread+1, min(q.Unfinished, at)
	}
	return q
}

// KeptBefore returns the queue offset before which retention keeps the unread messages of a group.
func (v *View) KeptBefore(k pops.Key, id int32) int64 {
	return v.groupQueue(k.Queue(pops.FromTopic, id)).PendingBefore
}

// keptUnread yields those messages, as far as they lie before a queue offset.
func (v *View) keptUnread(gq *pops.GroupQueue, before int64) iter.Seq[int64] {
	first, _ := v.Bounds(gq.Topic, gq.ID)
	first = max(first, v.Floor(gq.Topic, gq.ID))
	return func(yield func(int64) bool) {
		for at := range state.Offsets(v.Source, gq.Topic, gq.ID, max(first, gq.Next), min(before, gq.PendingBefore)) {
			if isUnread := !gq.Done[at] && gq.Jobs[at] == nil; isUnread && !yield(at) {
				return
			}
		}
	}
}
