package jobs

import (
	"context"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// CheckUnused returns an error if a topic has an open work queue, or jobs that only a work queue can finish.
func (s *Service) CheckUnused(ctx context.Context, topic string) error {
	return s.turn.Do(ctx, func() error {
		for k := range s.queues.Range {
			if k := k.(pops.Key); k.Topic == topic {
				return fmt.Errorf("group %s has an open work queue on topic %s; finish its jobs and close it, or use a new topic", k.Name, topic)
			}
		}
		groups, err := s.groups(ctx)
		for k, g := range groups {
			if k.Topic != topic {
				continue
			}
			if n := g.unfinished(); n > 0 {
				return fmt.Errorf("group %s has %d open jobs in topic %s; finish them with a work queue, or use a new topic", k.Name, n, topic)
			}
		}
		return err
	})
}

// openJobs yields the jobs of a queue that still have their messages, in no order. The caller holds mu.
func (g *group) openJobs(gq *groupQueue) iter.Seq[*job] {
	return func(yield func(*job) bool) {
		if len(gq.jobs) == 0 {
			return
		}
		logStart, _ := g.store.Reader().Bounds()
		removed := g.removedIn(gq)
		for _, j := range gq.jobs {
			isGone := j.physical < logStart || removed.has(j) || g.isPassed(j)
			if !isGone && !yield(j) {
				return
			}
		}
	}
}

// unfinished counts the open jobs, and the retry copies that the group has yet to read.
func (g *group) unfinished() (n int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	rd := g.store.Reader()
	for _, gq := range g.groupQueues {
		for range g.openJobs(gq) {
			n++
		}
		if gq.From == pops.FromTopic || gq.ID == pops.ParkingQueue {
			continue
		}
		first, end := rd.QueueBounds(gq.topic, gq.ID)
		for at := max(first, gq.next, g.Removals.Floor(rd.Queue(gq.topic, gq.ID))); at < end; at++ {
			if gq.jobs[at] == nil && !gq.done[at] {
				n++
			}
		}
	}
	return n
}
