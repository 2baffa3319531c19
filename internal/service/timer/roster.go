package timer

import (
	"context"
	"hash/maphash"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// roster finds the waiting timers by what only their records say: topic, name and id. So the first question reads all waiting timers,
// and each later one reads those that have come since.
//
// A timer stays listed when it ends. The whole roster goes once most of its timers have ended.
type roster struct {
	topics  map[string]*topicRoster
	next    int64 // queue offset of the first timer that it has not looked at
	size    int64 // of all lists of timers
	checkAt int64 // the size at which it next counts the timers that still wait
	readAt  int64 // Service.written when it last read timers; one that had ended by then may not be listed
}

// topicRoster holds the queue offsets of the timers that are meant for one topic.
type topicRoster struct {
	all     []int64            // rising
	byLabel map[uint64]int64   // by the hash of reserved.JobName
	byID    map[jobid.ID]int64 // only the timers that state their ids
}

var labelSeed = maphash.MakeSeed()

// smallRoster is the number of ended timers that a roster may keep in any case.
const smallRoster = 1024

// rosterOf brings the roster up to date, and returns the part for a topic. The caller holds the turn.
func (s *Service) rosterOf(ctx context.Context, topic string) (*topicRoster, error) {
	if r := s.roster; r != nil && r.size >= r.checkAt {
		r.checkAt = r.size + r.size/2 + smallRoster
		if r.size > 2*s.index.Waiting(timerindex.Messages).Len()+smallRoster {
			s.roster = nil
		}
	}
	if s.roster == nil {
		s.roster = &roster{topics: map[string]*topicRoster{}}
	}
	r := s.roster
	end, _ := s.index.Position()
	if end > r.next {
		r.readAt = s.written
	}
	unlisted := state.Offsets(s.source, names.TimerTopic, 0, r.next, end)
	if end-r.next > smallRoster { // most may have ended, or be check points
		unlisted = s.index.Waiting(timerindex.Messages).Within(r.next, end)
	}
	for r.next = range unlisted {
		if err := s.enrol(ctx, r.next); err != nil {
			return nil, err
		}
	}
	r.next = end
	if r.topics[topic] == nil {
		return new(topicRoster), nil
	}
	return r.topics[topic], nil
}

// enrol adds a timer to the roster, if it waits.
func (s *Service) enrol(ctx context.Context, at int64) error {
	if err := ctx.Err(); err != nil || !s.index.Waits(at) {
		return err
	}
	r, err := state.Intact(s.source, names.TimerTopic, 0, at)
	if r == nil {
		return err
	}
	t, _ := timerindex.Parse(r)
	if t.IsRevive() {
		return nil
	}
	part := s.roster.topics[string(t.Topic)]
	if part == nil {
		part = &topicRoster{byLabel: map[uint64]int64{}, byID: map[jobid.ID]int64{}}
		s.roster.topics[string(t.Topic)] = part
	}
	part.all = append(part.all, at)
	s.roster.size++
	if label := message.Lookup(r.Properties, reserved.JobName); len(label) > 0 {
		part.byLabel[maphash.Bytes(labelSeed, label)] = at
	}
	if id := jobid.Stated(r); id.IsTimed() {
		part.byID[id] = at
	}
	return nil
}

// WaitingFor returns the rising queue offsets of the dispatched timers that wait for a topic.
func (s *Service) WaitingFor(ctx context.Context, topic string) (timers []int64, _ error) {
	if s.unused() {
		return nil, nil
	}
	err := s.updateSwept(ctx, func() error {
		part, err := s.rosterOf(ctx, topic)
		if err == nil {
			timers = slices.DeleteFunc(slices.Clone(part.all), func(at int64) bool { return !s.index.Waits(at) })
		}
		return err
	})
	return timers, err
}

// FindNamed returns the queue offset of the dispatched timer that waits for a topic with some reserved.JobName, or -1. If such a
// timer was delivered, its copy lies before the physical offset arrivedBy.
func (s *Service) FindNamed(ctx context.Context, topic, label string) (at, arrivedBy int64, err error) {
	return s.lookUp(ctx, func() (int64, bool, error) {
		part, err := s.rosterOf(ctx, topic)
		if err != nil {
			return 0, false, err
		}
		at, listed := part.byLabel[maphash.String(labelSeed, label)]
		return at, listed, nil
	})
}

// FindJob is FindNamed for the id of a timed job. The caller must compare the timer's record with the topic and the id.
func (s *Service) FindJob(ctx context.Context, topic string, id jobid.ID) (at, arrivedBy int64, err error) {
	return s.lookUp(ctx, func() (int64, bool, error) {
		own := jobid.TimedOffset(id.Offset)
		if r, _ := s.source.Record(names.TimerTopic, 0, own); r != nil || s.index.Waits(own) { // the caller meets damage again
			return own, true, nil
		}
		part, err := s.rosterOf(ctx, topic) // an import or a conversion may have moved the timer
		if err != nil {
			return 0, false, err
		}
		at, listed := part.byID[id]
		return at, listed, nil
	})
}

// lookUp calls search with the turn held, and reports what has become of the timer that it finds.
func (s *Service) lookUp(ctx context.Context, search func() (at int64, found bool, _ error)) (waiting, arrivedBy int64, _ error) {
	waiting = -1
	if s.unused() {
		return waiting, 0, nil
	}
	err := s.updateSwept(ctx, func() error {
		at, found, err := search()
		switch {
		case err != nil:
			return err
		case !found:
			arrivedBy = s.roster.readAt
		case s.index.Waits(at):
			waiting = at
		default:
			arrivedBy = s.written
		}
		return nil
	})
	return waiting, arrivedBy, err
}
