package pops

import (
	"cmp"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// JobList makes the jobs of one queue one after another, so that its user need not keep them all.
type JobList struct {
	state *State
	queue *GroupQueue
	signs []sign // by offset
}

// sign shows that a job is open.
type sign struct {
	offset     int64
	checkPoint *entry // nil for a job in GroupQueue.Jobs
}

// ListJobs returns the jobs of a queue, even before [State.Fill].
func (s *State) ListJobs(gq *GroupQueue) JobList {
	signs := make([]sign, 0, len(gq.Jobs)+gq.countListed())
	for at := range gq.Jobs {
		signs = append(signs, sign{offset: at})
	}
	if !gq.filled {
		for p := range gq.pops() {
			for _, at := range p.open {
				signs = append(signs, sign{at, p.checkPoint})
			}
		}
	}
	slices.SortFunc(signs, func(a, b sign) int { return cmp.Compare(a.offset, b.offset) })
	return JobList{s, gq, signs}
}

// countListed returns how many offsets the check points list.
func (gq *GroupQueue) countListed() (n int) {
	for _, e := range gq.entries {
		if !e.isAck {
			n += max(1, len(e.others))
		}
	}
	return n
}

// Len returns the number of jobs. One with several check points counts for each.
func (l JobList) Len() int { return len(l.signs) }

// Each visits the jobs by offset. Each is valid only during its visit.
func (l JobList) Each(visit func(*Job)) error {
	if len(l.signs) == 0 {
		return nil
	}
	gq, src := l.queue, l.state.src
	topic, heldSince := gq.StoredTopic(), l.state.HeldSince[gq.Key]
	first, _ := src.Bounds(topic, gq.ID)
	floor, deletedAt := src.Floor(topic, gq.ID), src.DeletedAt(gq.Topic) // a retry copy goes with the group's topic
	var j Job
	for rest := l.signs; len(rest) > 0; visit(&j) {
		at := rest[0].offset
		j = Job{Offset: at}
		if marked := gq.Jobs[at]; marked != nil {
			j = *marked
		}
		for ; len(rest) > 0 && rest[0].offset == at; rest = rest[1:] {
			if e := rest[0].checkPoint; e != nil {
				j.follow(e)
			}
		}
		u, err := src.Unit(topic, gq.ID, at)
		j.Physical, j.Size = max(0, u.PhysicalOffset), u.Size
		if errors.Is(err, mappedfile.ErrOutOfRange) {
			j.Physical, j.Size = -1, 0
		} else if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
			return err
		}
		deletedWithTopic := j.Physical > 0 && j.Physical < deletedAt
		j.Gone = j.Physical < 0 || at < first
		j.Removed = at < floor || deletedWithTopic
		j.Held = j.isHeldSince(heldSince)
	}
	return nil
}

// Fill completes GroupQueue.Jobs after [Reader.Join].
func (s *State) Fill() error {
	for _, gq := range s.Queues {
		if err := s.fill(gq); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) fill(gq *GroupQueue) error {
	list := s.ListJobs(gq)
	all := make(map[int64]*Job, list.Len())
	if err := list.Each(func(j *Job) { all[j.Offset] = new(*j) }); err != nil {
		return err
	}
	gq.Jobs, gq.filled = all, true
	gq.Floor = s.src.Floor(gq.StoredTopic(), gq.ID)
	return nil
}
