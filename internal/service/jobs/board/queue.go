package board

import (
	"cmp"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Queue is one queue as one group reads it. All offsets are queue offsets.
type Queue struct {
	pops.QueueKey
	pops.Resets
	Topic string
	Next  int64          // the first message that was not looked at
	Saved int64          // the group's offset in the store's table, or -1
	Jobs  map[int64]*Job // after a restart, some may be at or after next
	Done  map[int64]bool // finished jobs that have a mark

	Cancelled pops.OffsetSet // those of done that the group has not read

	Loose      []looseJob  // the jobs that are not pointed, in no order; a tick looks at no others
	Ready      fifo[*Job]  // the waiting jobs without a key; it may list jobs that have left that state
	Free       fifo[*Line] // the lines of this queue's keys in which a job may start
	ahead      aheadLines  // the free lines that wait until next has reached their oldest job
	Overtakers []*Job      // of the last run; see ../runs.go

	Limit         int64 // a mark covers unrecorded jobs before it
	Suspect       int64 // a dead process may have worked on the messages before it
	PendingBefore int64 // retention keeps the unread messages before it; see pops.MarkPending
	pointedBefore int64 // no job from it on has had a check point
	Trimmed       int64 // no job is left before it

	MinPop, MaxPop     int64 // ms: the least time for a new check point, which keeps it apart from old ones, and the greatest so far
	mostJobs, mostDone int   // see shrunk

	Watched  bool // the queue exists, and the group is open
	Unlogged bool // its offset has last moved without a batch
	Apart    bool // it has retries that must move to queue 0; see ../separate.go
	Rewound  bool // the offset was set back while the group was closed
	Active   bool // a receiver may find a job in it
	listed   bool // it is in Board.ActiveQueues
	changed  bool // it is in Board.ChangedQueues
}

type looseJob struct {
	*Job
	slow bool // its present attempt was open at the last tick
}

// NewQueue returns a queue without jobs, whose records lie in a topic.
func NewQueue(k pops.QueueKey, topic string) *Queue {
	return &Queue{QueueKey: k, Topic: topic, Jobs: map[int64]*Job{}, Done: map[int64]bool{}}
}

// Floor returns how far the group's offset may go.
func (gq *Queue) Floor() int64 {
	floor := gq.Next
	for _, j := range gq.Loose {
		if !j.HasPoint() {
			floor = min(floor, j.Offset)
		}
	}
	return floor
}

// RestsOnRecords reports whether the group's offset may pass a mark or a check point on its way to floor.
func (gq *Queue) RestsOnRecords(floor int64) bool {
	for at := range gq.Done {
		if at < floor {
			return true
		}
	}
	return max(0, gq.Saved) < max(gq.pointedBefore, gq.Ended)
}

// DropDoneBefore forgets the marks that the group's offset has passed.
func (gq *Queue) DropDoneBefore(offset int64) {
	gq.mostDone = max(gq.mostDone, len(gq.Done))
	maps.DeleteFunc(gq.Done, func(at int64, _ bool) bool { return at < offset })
	maps.DeleteFunc(gq.Cancelled, func(at int64, _ bool) bool { return at < offset })
}

// ClearDone forgets all marks of finished jobs, as a reset does.
func (gq *Queue) ClearDone() {
	clear(gq.Done)
	gq.Cancelled = nil
}

// SortedJobs returns the queue's jobs by offset.
func (gq *Queue) SortedJobs() []*Job { return gq.appendSorted(nil, func(*Job) bool { return true }) }

// appendSorted appends the matching jobs by offset. It sorts copies of the offsets, because each look at a job misses the cache.
func (gq *Queue) appendSorted(to []*Job, match func(*Job) bool) []*Job {
	type placed struct {
		offset int64
		job    *Job
	}
	var found []placed
	for at, j := range gq.Jobs {
		if !match(j) {
			continue
		}
		if len(found) == smallContainer {
			found = slices.Grow(found, len(gq.Jobs)-len(found))
		}
		found = append(found, placed{at, j})
	}
	slices.SortFunc(found, func(a, b placed) int { return cmp.Compare(a.offset, b.offset) })
	to = slices.Grow(to, len(found))
	for _, p := range found {
		to = append(to, p.job)
	}
	return to
}

func compareOffsets(a, b *Job) int { return cmp.Compare(a.Offset, b.Offset) }

// ComparePositions orders jobs by queue and offset.
func ComparePositions(a, b *Job) int {
	return cmp.Or(cmp.Compare(a.Queue.From, b.Queue.From), cmp.Compare(a.Queue.ID, b.Queue.ID), compareOffsets(a, b))
}

// FirstReady returns the next waiting job without a key, or nil. The same job is returned until it leaves that state.
func (gq *Queue) FirstReady() *Job {
	for gq.Ready.Len() > 0 {
		j := gq.Ready.First()
		if j.State == Waiting && j.Line == nil {
			return j
		}
		gq.Ready.Pop()
	}
	return nil
}

// enter makes a job one of the queue's.
func (gq *Queue) enter(j *Job) {
	j.Queue, gq.Jobs[j.Offset] = gq, j
	gq.mostJobs = max(gq.mostJobs, len(gq.Jobs))
	gq.file(j)
}

// leave undoes enter. A later job may have taken the offset.
func (gq *Queue) leave(j *Job) {
	if gq.Jobs[j.Offset] == j {
		delete(gq.Jobs, j.Offset)
	}
	gq.tighten(j)
}

// file updates the list of loose jobs after a change of j.Logged, or at a new attempt.
func (gq *Queue) file(j *Job) {
	switch {
	case j.Logged == Pointed:
		gq.pointedBefore = max(gq.pointedBefore, j.Offset+1)
		gq.tighten(j)
	case j.looseIndex < 0:
		j.looseIndex = int32(len(gq.Loose))
		gq.Loose = append(gq.Loose, looseJob{Job: j})
	}
}

// tighten takes a job from the loose ones.
func (gq *Queue) tighten(j *Job) {
	if j.looseIndex < 0 {
		return
	}
	last := len(gq.Loose) - 1
	moved := gq.Loose[last]
	gq.Loose[j.looseIndex], moved.looseIndex = moved, j.looseIndex
	gq.Loose[last], j.looseIndex = looseJob{}, -1
	gq.Loose = gq.Loose[:last]
}

// Shrink gives the memory of finished jobs back.
func (gq *Queue) Shrink() {
	gq.Jobs = shrunk(gq.Jobs, &gq.mostJobs)
	gq.Done = shrunk(gq.Done, &gq.mostDone)
	gq.Loose = clipped(gq.Loose)
	gq.ahead = clipped(gq.ahead)
}

// IsUnfinished reports whether the record at a queue offset is a job, or will become one.
func (gq *Queue) IsUnfinished(at int64) bool {
	hasUnread := gq.IsRead() || gq.Apart
	isUnread := hasUnread && at >= gq.Next && !gq.Done[at]
	return isUnread || gq.Jobs[at] != nil
}
