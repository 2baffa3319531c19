package pops

import (
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Source is a store or a directory, with its offsets and removals.
type Source interface {
	state.Source
	// Unit returns the unit of a message. If there is none, or a filler, the error matches mappedfile.ErrOutOfRange.
	Unit(topic string, id int32, at int64) (consumequeue.Unit, error)
	// NextOffset returns the queue offset of the next message. It is past the end of a queue that has lost its last records.
	NextOffset(topic string, id int32) int64
	// ReviveQueues lists the queues of the revive topics.
	ReviveQueues() []names.Queue
	// Offset returns a group's offset, and whether it has one.
	Offset(topic, group string, id int32) (int64, bool)
	// Floor returns the queue offset below which the messages of a queue are removed.
	Floor(topic string, id int32) int64
	// DeletedAt returns the physical offset of a topic's last deletion, or 0.
	DeletedAt(topic string) int64
}

// Range is the part of a queue from the queue offset From to before To.
type Range struct {
	names.Queue
	From, To int64
}

// Unrevived returns the parts of the revive queues that are not finished.
func Unrevived(src Source) (all []Range) {
	for _, q := range src.ReviveQueues() {
		first, end := src.Bounds(q.Topic, q.ID)
		if last, ok := src.Offset(q.Topic, revive.Group, q.ID); ok {
			first = max(first, last+1)
		}
		all = append(all, Range{q, first, end})
	}
	return all
}

// Journal returns the records whose marks may be valid.
func Journal(src Source) Range {
	first, end := src.Bounds(names.JobsTopic, 0)
	from, _ := src.Offset(names.JobsTopic, names.JobsGroup, 0)
	return Range{names.Queue{Topic: names.JobsTopic}, max(first, from), end}
}

// Resume returns where a group with a stored offset goes on: there, or at the end of a queue that is shorter.
func Resume(src Source, topic string, id int32, saved int64) int64 {
	if _, end := src.Bounds(topic, id); saved > end {
		return min(saved, src.NextOffset(topic, id))
	}
	return max(0, saved)
}

// Seek returns the queue offset of the first message at or after a physical offset, or the end of the queue. It ignores the
// messages whose place is unknown.
func Seek(src Source, q names.Queue, physical int64) (int64, error) {
	first, end := src.Bounds(q.Topic, q.ID)
	found := end
	for first < end {
		middle := first + (end-first)/2
		switch at, u, err := nextUnit(src, Range{q, middle, end}); {
		case err != nil:
			return 0, err
		case at == end:
			end = middle
		case u.PhysicalOffset >= physical:
			found, end = at, middle
		default:
			first = at + 1
		}
	}
	return found, nil
}

// nextUnit returns the first valid unit of a range, with its queue offset. Without one, it returns the end of the range.
func nextUnit(src Source, r Range) (int64, consumequeue.Unit, error) {
	for at := range state.Offsets(src, r.Topic, r.ID, r.From, r.To) {
		u, err := src.Unit(r.Topic, r.ID, at)
		if errors.Is(err, mappedfile.ErrOutOfRange) || errors.Is(err, mappedfile.ErrCorrupt) {
			continue
		}
		if err != nil || u.Valid() {
			return at, u, err
		}
	}
	return r.To, consumequeue.Unit{}, nil
}
