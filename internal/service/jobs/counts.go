package jobs

import (
	"slices"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Counts says how the attempts of a group in a topic have ended since the store was opened.
type Counts struct {
	pops.Key
	Finished, Failed, Dead int64
}

// tally is a change of the counts. That of an edit applies once the edit is stored.
type tally struct{ finished, failed, dead int32 }

// counters belong to the service, because a Group ends with its group table.
type counters struct {
	finished, failed, dead atomic.Int64
	forgotten              atomic.Bool // the service has dropped them, so a group must get new ones
}

// count adds to the group's counts. The caller holds mu.
func (g *Group) count(t tally) {
	if t == (tally{}) {
		return
	}
	if g.counters == nil || g.counters.forgotten.Load() {
		c, _ := g.allCounters.LoadOrStore(g.Key, new(counters))
		g.counters = c.(*counters)
	}
	g.counters.finished.Add(int64(t.finished))
	if t.failed > 0 || t.dead > 0 {
		g.counters.failed.Add(int64(t.failed))
		g.counters.dead.Add(int64(t.dead))
	}
}

// ackInMemory is AckInMemory that counts the job.
func (g *Group) ackInMemory(j *board.Job) bool {
	finished := g.AckInMemory(j)
	if finished {
		g.count(tally{finished: 1})
	}
	return finished
}

// countTimeout counts a failure if a due job was with its worker. That attempt is over, whatever becomes of the job's next edit.
//
// The log also shows a released job as running, and one whose timeout an earlier group table has counted. Their deadlines had
// passed when the group was read.
func (g *Group) countTimeout(j *board.Job) {
	wasWithWorker := j.State == board.Running || j.State == board.Refused
	isNews := j.Issued > 0 || j.Deadline > g.readAt
	if wasWithWorker && isNews && !j.HasHandler() {
		g.count(tally{failed: 1})
	}
}

// Counts returns the counts of the groups that have any, in the order of their keys. It waits for nothing.
func (s *Service) Counts() (all []Counts) {
	for k, v := range s.allCounters.Range {
		c := v.(*counters)
		all = append(all, Counts{k.(pops.Key), c.finished.Load(), c.failed.Load(), c.dead.Load()})
	}
	slices.SortFunc(all, func(a, b Counts) int { return a.Compare(b.Key) })
	return all
}

// ForgetCounts drops the counts of a deleted group or topic.
func (s *Service) ForgetCounts(isDeleted func(pops.Key) bool) {
	for k, c := range s.allCounters.Range {
		if isDeleted(k.(pops.Key)) {
			s.allCounters.Delete(k)
			c.(*counters).forgotten.Store(true)
		}
	}
}
