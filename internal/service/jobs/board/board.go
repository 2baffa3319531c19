package board

import (
	"container/heap"
	"slices"
)

// Board holds the jobs of one group, and makes all changes of their states. It needs no store, reads no clock and has no lock.
//
// A job's state says where the board keeps it:
//
//   - A timed job is in the timeline.
//   - A waiting job is in its line if it has a key, and otherwise among the ready jobs of its queue.
//
// The board also lists the queues that have work for a receiver, and those that have work for a tick. So neither looks at the others.
type Board struct {
	Queues      []*Queue   // the first two are the retry queues
	Order       Order      // Unordered unless the group is open
	maxAttempts func() int // nil unless the group is open

	SparesCopies bool // a job whose time is over comes again from its record

	Timeline   jobHeap[byDeadline]
	spares     []*Job // finished jobs, to be used again
	Lines      lineTable
	Unlined    []*Job // of an ordered group: the jobs whose keys are not read yet
	Unrecorded bool   // some finished jobs may still be open in the log

	Renewed map[*Job]struct{} // the jobs with a holder; it may list others

	successions successions
	watches     map[Position]*watch

	ActiveQueues  fifo[*Queue] // it may list queues that are no longer active
	ChangedQueues []*Queue

	OnChange func() // is called at each change of a job
	OnWork   func() // is called when a receiver may find a job
}

type byDeadline struct{}

func (byDeadline) less(a, b *Job) bool {
	if a.Deadline != b.Deadline {
		return a.Deadline < b.Deadline
	}
	return a.Physical < b.Physical
}

// maxSpares limits the jobs, and the lines, that are kept to save allocations.
const maxSpares = 1024

// Add returns a fresh job for a queue offset that has none.
func (b *Board) Add(gq *Queue, offset int64) *Job {
	var j *Job
	if last := len(b.spares) - 1; last >= 0 {
		j, b.spares = b.spares[last], b.spares[:last]
	} else {
		j = new(Job)
	}
	*j = Job{Offset: offset, looseIndex: -1, Lease: j.Lease, Place: offset, tie: lastTie}
	gq.enter(j)
	b.Touch(gq)
	return j
}

// Start begins the next attempt of a job. Whatever the log knows is now about an earlier one.
func (b *Board) Start(j *Job, deadline int64) {
	j.Tries++
	keepsOffsetBack := j.Logged == Counted // if each attempt were new to the ticks, it could do so for good
	j.outdate()
	if !keepsOffsetBack {
		j.Queue.Loose[j.looseIndex].slow = false
	}
	b.Schedule(j, Running, deadline)
}

// Prolong moves the deadline of a leased job, and leaves it to a tick to tell the log.
func (b *Board) Prolong(j *Job, deadline int64) {
	j.outdate()
	b.Schedule(j, j.State, deadline)
}

// outdate records that the log lacks the job's present deadline.
func (j *Job) outdate() {
	switch {
	case j.HasPoint():
		j.Logged = outdated
	case j.HasMark():
		j.Logged = Counted
	}
	j.Queue.file(j)
}

// Cancel frees the offset of a job that a worker has. The job keeps its key back until it is finished.
func (b *Board) Cancel(j *Job, deadline int64) {
	b.Schedule(j, Cancelled, deadline)
	b.forgetJob(j)
	j.Queue.leave(j)
}

// FreeKeys ends the cancelled jobs that match, although their workers may still run.
func (b *Board) FreeKeys(match func(*Job) bool) {
	var cancelled []*Job
	for _, j := range b.Timeline {
		if j.State == Cancelled && match(j) {
			cancelled = append(cancelled, j)
		}
	}
	for _, j := range cancelled {
		b.Finish(j)
	}
}

// Schedule gives a job one of the timed states. Its lease goes on.
func (b *Board) Schedule(j *Job, next State, deadline int64) {
	wasTimed := Timed.Has(j.State)
	if !wasTimed {
		b.lift(j)
	}
	j.Deadline = deadline
	b.set(j, next)
	if wasTimed {
		heap.Fix(&b.Timeline, int(j.index))
	} else {
		heap.Push(&b.Timeline, j)
	}
}

// FirstDue returns the job whose deadline has passed first, or nil. It also returns nil while an edit has claimed that job.
func (b *Board) FirstDue(now int64) *Job {
	if len(b.Timeline) == 0 || b.Timeline[0].Deadline > now || b.Timeline[0].Claimed {
		return nil
	}
	return b.Timeline[0]
}

// BeginMove ends the lease of a timed job. The job still keeps its key back.
func (b *Board) BeginMove(j *Job) {
	b.lift(j)
	j.endLease()
	b.set(j, Moving)
}

// Wait ends the lease of a job, and lets it be handed out from its present record.
func (b *Board) Wait(j *Job) {
	b.lift(j)
	j.endLease()
	b.set(j, Waiting)
	b.enqueue(j)
}

// enqueue puts a waiting job where a receiver finds it.
func (b *Board) enqueue(j *Job) {
	if j.Line == nil {
		j.Queue.Ready.Push(j)
		b.Alert(j.Queue)
		return
	}
	heap.Push(&j.Line.Waiting, j)
	b.Lines.Waiting++
	b.offer(j.Line)
}

// Finish ends a job.
func (b *Board) Finish(j *Job) {
	b.lift(j)
	j.endLease()
	b.set(j, Finished)
	b.forgetJob(j)
	b.disown(j)
}

// recycle lets add use a finished job again. Nothing but its ended leases may refer to it.
func (b *Board) recycle(j *Job) {
	if len(b.spares) < maxSpares {
		b.spares = append(b.spares, j)
	}
}

// Discard frees the offset and the key of a job whose message is gone. The job stays due until its check points are acknowledged.
func (b *Board) Discard(j *Job) {
	if !j.HasPoint() {
		b.Finish(j)
		return
	}
	j.endLease()
	j.Physical = -1
	b.forgetJob(j)
	b.Schedule(j, Due, 0)
	b.disown(j)
}

// disown takes a job that is not waiting from its queue and its line.
func (b *Board) disown(j *Job) {
	if b.HasReplaced() {
		b.leaveSuccession(j)
	}
	j.Queue.leave(j)
	if l := j.Line; l != nil {
		j.Line = nil
		l.jobs--
		if out.Has(j.State) {
			l.Out--
		}
		b.offer(l)
		b.Lines.dropIdle(l)
	}
}

// SetLogged records what the log now knows about a job.
func (b *Board) SetLogged(j *Job, l Logged) {
	j.Logged = l
	if j.Queue.Jobs[j.Offset] == j { // else it is discarded
		j.Queue.file(j)
	}
	b.Touch(j.Queue)
}

// lift takes a job from the heap of its present state. A list of ready jobs drops it later.
func (b *Board) lift(j *Job) {
	switch {
	case Timed.Has(j.State):
		heap.Remove(&b.Timeline, int(j.index))
	case j.State == Waiting && j.Line != nil:
		heap.Remove(&j.Line.Waiting, int(j.index))
		b.Lines.Waiting--
	}
}

// set changes a job's state, and keeps count of its line's jobs that are out.
func (b *Board) set(j *Job, next State) {
	wasOut := out.Has(j.State)
	j.become(next)
	if j.Line != nil && wasOut != out.Has(next) {
		if wasOut {
			j.Line.Out--
		} else {
			j.Line.Out++
		}
	}
	b.Touch(j.Queue)
	b.OnChange()
}

// Activate makes the receivers look at a queue.
func (b *Board) Activate(gq *Queue) {
	gq.Active = true
	if !gq.listed {
		gq.listed = true
		b.ActiveQueues.Push(gq)
	}
}

// Alert is activate that also wakes a receiver. A receiver's own search must not wake it, or it would never sleep.
func (b *Board) Alert(gq *Queue) {
	b.Activate(gq)
	b.OnWork()
}

// Rotate moves on from the first of the active queues.
func (b *Board) Rotate() {
	gq := b.ActiveQueues.Pop()
	gq.listed = gq.Active
	if gq.Active {
		b.ActiveQueues.Push(gq)
	}
}

// Touch makes the next tick look at a queue.
func (b *Board) Touch(gq *Queue) {
	if !gq.changed {
		gq.changed = true
		b.ChangedQueues = append(b.ChangedQueues, gq)
	}
}

// TakeChanged returns the queues that were touched since the last call.
func (b *Board) TakeChanged() []*Queue {
	queues := b.ChangedQueues
	b.ChangedQueues = nil
	for _, gq := range queues {
		gq.changed = false
	}
	return queues
}

// RetryQueues returns the two retry queues that the group reads. Its own copies go to the first.
func (b *Board) RetryQueues() []*Queue { return b.Queues[:2] }

// HasJobs reports whether any job is unfinished.
func (b *Board) HasJobs() bool {
	return slices.ContainsFunc(b.Queues, func(gq *Queue) bool { return len(gq.Jobs) > 0 })
}

// HasReady reports whether a job without a line waits. In a closed group, no job has a line.
func (b *Board) HasReady() bool {
	return slices.ContainsFunc(b.Queues, func(gq *Queue) bool { return gq.FirstReady() != nil })
}

// AllJobs returns the jobs by queue and offset.
func (b *Board) AllJobs() []*Job { return b.SelectJobs(func(*Job) bool { return true }) }

// SelectJobs returns the matching jobs, by queue and offset.
func (b *Board) SelectJobs(match func(*Job) bool) (found []*Job) {
	for _, gq := range b.Queues {
		found = gq.appendSorted(found, match)
	}
	return found
}

// InterruptHandlers takes all jobs from their handlers.
func (b *Board) InterruptHandlers(why error) {
	for _, j := range b.Timeline {
		j.InterruptHandler(why)
	}
}
