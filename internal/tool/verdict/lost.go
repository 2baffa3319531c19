package verdict

import (
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// Range is an inclusive range of queue offsets whose messages are lost.
type Range struct {
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	From    int64  `json:"fromOffset"`
	To      int64  `json:"toOffset"`
	// NextReadable is the offset of the next message that is left, or else the offset after the queue's former end.
	NextReadable int64 `json:"nextReadable"`
}

// RangesOf converts the losses of an opening.
func RangesOf(lost []recovery.Lost) []Range {
	ranges := make([]Range, len(lost))
	for i, l := range lost {
		ranges[i] = Range(l)
	}
	return ranges
}

// Lost is the count of a loss that every verb prints.
type Lost struct {
	Messages int64    `json:"lostMessages"` // without those of light queues and of the store's bookkeeping
	Ranges   []Range  `json:"lost,omitempty"`
	Prepared []int64  `json:"lostPrepared,omitempty"` // physical offsets; see [check.Loss]
	Unknown  []string `json:"lostUnknown,omitempty"`  // why more may be lost
}

// Count returns the messages that a check calls destroyed. It is the only count of a loss.
func Count(l *check.Loss) Lost {
	lost := Lost{Unknown: l.Unknown}
	var ranges []Range
	for _, t := range l.Topics {
		for _, r := range t.Ranges {
			ranges = append(ranges, Range{t.Topic, r.QueueID, r.From, r.To, r.To + 1})
		}
	}
	return lost.With(ranges, l.Prepared)
}

// With adds the messages that a step gives up, such as the good ones after a cut. No message counts twice.
func (l Lost) With(ranges []Range, prepared []int64) Lost {
	sum := Lost{Unknown: l.Unknown, Prepared: slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.Prepared, prepared))))}
	ranges = slices.Concat(l.Ranges, ranges)
	slices.SortFunc(ranges, func(a, b Range) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.From, b.From))
	})
	for _, r := range ranges {
		if n := len(sum.Ranges); n > 0 && sum.Ranges[n-1].touches(r) {
			last := &sum.Ranges[n-1]
			last.To, last.NextReadable = max(last.To, r.To), max(last.NextReadable, r.NextReadable)
		} else {
			sum.Ranges = append(sum.Ranges, r)
		}
	}
	sum.Messages = int64(len(sum.Prepared))
	for _, r := range sum.Ranges {
		if names.CountsInTotal(r.Topic) {
			sum.Messages += r.To - r.From + 1
		}
	}
	return sum
}

// touches reports whether a later range overlaps r or continues it.
func (r Range) touches(later Range) bool {
	return r.Topic == later.Topic && r.QueueID == later.QueueID && later.From <= r.To+1
}

// WithNextOf takes the next readable offsets from the ranges of a step that end at the same place. A check does not look for them.
func (l Lost) WithNextOf(ranges []Range) Lost {
	next := map[Range]int64{}
	for _, r := range ranges {
		next[Range{Topic: r.Topic, QueueID: r.QueueID, To: r.To}] = r.NextReadable
	}
	l.Ranges = slices.Clone(l.Ranges)
	for i, r := range l.Ranges {
		l.Ranges[i].NextReadable = cmp.Or(next[Range{Topic: r.Topic, QueueID: r.QueueID, To: r.To}], r.NextReadable)
	}
	return l
}

// Any reports whether a record is known to be lost.
func (l Lost) Any() bool { return len(l.Ranges)+len(l.Prepared) > 0 }

// Total returns the sum in words.
func (l Lost) Total() string { return messages(l.Messages, len(l.Unknown) > 0) }
