package jobs

import (
	"cmp"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// groupQueue is one queue as one group reads it. All offsets are queue offsets.
type groupQueue struct {
	pops.QueueKey
	pops.Resets
	topic string
	next  int64          // the first message that was not looked at
	saved int64          // the group's offset in the store's table, or -1
	jobs  map[int64]*job // after a restart, some may be at or after next
	done  map[int64]bool // finished jobs that have a mark

	cancelled pops.OffsetSet // those of done that the group has not read

	loose      []looseJob  // the jobs that are not pointed, in no order; a tick looks at no others
	ready      fifo[*job]  // the waiting jobs without a key; it may list jobs that have left that state
	free       fifo[*line] // the lines of this queue's keys in which a job may start
	ahead      aheadLines  // the free lines that wait until next has reached their oldest job
	overtakers []*job      // of the last run; see runs.go

	limit         int64 // a mark covers unrecorded jobs before it
	suspect       int64 // a dead process may have worked on the messages before it
	pendingBefore int64 // retention keeps the unread messages before it; see pops.MarkPending
	pointedBefore int64 // no job from it on has had a check point
	trimmed       int64 // no job is left before it

	minPop, maxPop     int64 // ms: the least time for a new check point, which keeps it apart from old ones, and the greatest so far
	mostJobs, mostDone int   // see shrunk

	watched  bool // the queue exists, and the group is open
	unlogged bool // its offset has last moved without a batch
	apart    bool // it has retries that must move to queue 0; see separate.go
	rewound  bool // the offset was set back while the group was closed
	active   bool // a receiver may find a job in it
	listed   bool // it is in board.activeQueues
	changed  bool // it is in board.changedQueues
}

type looseJob struct {
	*job
	slow bool // its present attempt was open at the last tick
}

func newGroupQueue(k pops.QueueKey, topic string) *groupQueue {
	return &groupQueue{QueueKey: k, topic: topic, jobs: map[int64]*job{}, done: map[int64]bool{}}
}

// floor returns how far the group's offset may go.
func (gq *groupQueue) floor() int64 {
	floor := gq.next
	for _, j := range gq.loose {
		if !j.hasPoint() {
			floor = min(floor, j.offset)
		}
	}
	return floor
}

// restsOnRecords reports whether the group's offset may pass a mark or a check point on its way to floor.
func (gq *groupQueue) restsOnRecords(floor int64) bool {
	for at := range gq.done {
		if at < floor {
			return true
		}
	}
	return max(0, gq.saved) < max(gq.pointedBefore, gq.Ended)
}

func (gq *groupQueue) dropDoneBefore(offset int64) {
	gq.mostDone = max(gq.mostDone, len(gq.done))
	maps.DeleteFunc(gq.done, func(at int64, _ bool) bool { return at < offset })
	maps.DeleteFunc(gq.cancelled, func(at int64, _ bool) bool { return at < offset })
}

func (gq *groupQueue) clearDone() {
	clear(gq.done)
	gq.cancelled = nil
}

// sortedJobs returns the queue's jobs by offset.
func (gq *groupQueue) sortedJobs() []*job {
	return slices.SortedFunc(maps.Values(gq.jobs), compareOffsets)
}

func compareOffsets(a, b *job) int { return cmp.Compare(a.offset, b.offset) }

// comparePositions orders jobs by queue and offset.
func comparePositions(a, b *job) int {
	return cmp.Or(cmp.Compare(a.gq.From, b.gq.From), cmp.Compare(a.gq.ID, b.gq.ID), compareOffsets(a, b))
}

// firstReady returns the next waiting job without a key, or nil. The same job is returned until it leaves that state.
func (gq *groupQueue) firstReady() *job {
	for gq.ready.len() > 0 {
		j := gq.ready.first()
		if j.state == waiting && j.line == nil && j.gq == gq {
			return j
		}
		gq.ready.pop()
	}
	return nil
}

// enter makes a job one of the queue's.
func (gq *groupQueue) enter(j *job) {
	j.gq, gq.jobs[j.offset] = gq, j
	gq.mostJobs = max(gq.mostJobs, len(gq.jobs))
	gq.file(j)
}

// leave undoes enter. A later job may have taken the offset.
func (gq *groupQueue) leave(j *job) {
	if gq.jobs[j.offset] == j {
		delete(gq.jobs, j.offset)
	}
	gq.tighten(j)
}

// file updates the list of loose jobs after a change of j.logged, or at a new attempt.
func (gq *groupQueue) file(j *job) {
	switch {
	case j.logged == pointed:
		gq.pointedBefore = max(gq.pointedBefore, j.offset+1)
		gq.tighten(j)
	case j.looseIndex < 0:
		j.looseIndex = int32(len(gq.loose))
		gq.loose = append(gq.loose, looseJob{job: j})
	}
}

// tighten takes a job from the loose ones.
func (gq *groupQueue) tighten(j *job) {
	if j.looseIndex < 0 {
		return
	}
	last := len(gq.loose) - 1
	moved := gq.loose[last]
	gq.loose[j.looseIndex], moved.looseIndex = moved, j.looseIndex
	gq.loose[last], j.looseIndex = looseJob{}, -1
	gq.loose = gq.loose[:last]
}

// shrink gives the memory of finished jobs back.
func (gq *groupQueue) shrink() {
	gq.jobs = shrunk(gq.jobs, &gq.mostJobs)
	gq.done = shrunk(gq.done, &gq.mostDone)
	gq.loose = clipped(gq.loose)
	gq.ahead = clipped(gq.ahead)
}
