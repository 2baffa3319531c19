package jobs

import "container/heap"

// board holds the jobs of one group, and makes all changes of their states. It needs no store, reads no clock and has no lock.
//
// A job's state says where the board keeps it:
//
//   - A timed job is in the timeline.
//   - A waiting job is in its line if it has a key, and otherwise among the ready jobs of its queue.
//
// The board also lists the queues that have work for a receiver, and those that have work for a tick. So neither looks at the others.
type board struct {
	timeline jobHeap[byDeadline]
	spares   []*job // finished jobs, to be used again
	lines    lineTable

	activeQueues  fifo[*groupQueue] // it may list queues that are no longer active
	changedQueues []*groupQueue

	onChange func() // is called at each change of a job
	onWork   func() // is called when a receiver may find a job
}

type byDeadline struct{}

func (byDeadline) less(a, b *job) bool {
	if a.deadline != b.deadline {
		return a.deadline < b.deadline
	}
	return a.physical < b.physical
}

// maxSpares limits the jobs, and the lines, that are kept to save allocations.
const maxSpares = 1024

// add returns a fresh job for a queue offset that has none.
func (b *board) add(gq *groupQueue, offset int64) *job {
	var j *job
	if last := len(b.spares) - 1; last >= 0 {
		j, b.spares = b.spares[last], b.spares[:last]
	} else {
		j = new(job)
	}
	*j = job{offset: offset, looseIndex: -1, lease: j.lease, place: offset, tie: lastTie}
	gq.enter(j)
	b.touch(gq)
	return j
}

// start begins the next attempt of a job. Whatever the log knows is now about an earlier one.
func (b *board) start(j *job, deadline int64) {
	j.tries++
	keepsOffsetBack := j.logged == counted // if each attempt were new to the ticks, it could do so for good
	j.outdate()
	if !keepsOffsetBack {
		j.gq.loose[j.looseIndex].slow = false
	}
	b.schedule(j, running, deadline)
}

// prolong moves the deadline of a leased job, and leaves it to a tick to tell the log.
func (b *board) prolong(j *job, deadline int64) {
	j.outdate()
	b.schedule(j, j.state, deadline)
}

// outdate records that the log lacks the job's present deadline.
func (j *job) outdate() {
	switch {
	case j.hasPoint():
		j.logged = outdated
	case j.hasMark():
		j.logged = counted
	}
	j.gq.file(j)
}

// cancel frees the offset of a job that a worker has. The job keeps its key back until it is finished.
func (b *board) cancel(j *job, deadline int64) {
	b.schedule(j, cancelled, deadline)
	j.gq.leave(j)
}

// schedule gives a job one of the timed states. Its lease goes on.
func (b *board) schedule(j *job, next jobState, deadline int64) {
	wasTimed := timed.has(j.state)
	if !wasTimed {
		b.lift(j)
	}
	j.deadline = deadline
	b.set(j, next)
	if wasTimed {
		heap.Fix(&b.timeline, int(j.index))
	} else {
		heap.Push(&b.timeline, j)
	}
}

// firstDue returns the job whose deadline has passed first, or nil. It also returns nil while an edit has claimed that job.
func (b *board) firstDue(now int64) *job {
	if len(b.timeline) == 0 || b.timeline[0].deadline > now || b.timeline[0].claimed {
		return nil
	}
	return b.timeline[0]
}

// beginMove ends the lease of a timed job. The job still keeps its key back.
func (b *board) beginMove(j *job) {
	b.lift(j)
	j.endLease()
	b.set(j, moving)
}

// wait ends the lease of a job, and lets it be handed out from its present record.
func (b *board) wait(j *job) {
	b.lift(j)
	j.endLease()
	b.set(j, waiting)
	b.enqueue(j)
}

// enqueue puts a waiting job where a receiver finds it.
func (b *board) enqueue(j *job) {
	if j.line == nil {
		j.gq.ready.push(j)
		b.alert(j.gq)
		return
	}
	heap.Push(&j.line.waiting, j)
	b.lines.waiting++
	b.offer(j.line)
}

// finish ends a job.
func (b *board) finish(j *job) {
	b.lift(j)
	j.endLease()
	b.set(j, finished)
	b.disown(j)
}

// recycle lets add use a finished job again. Nothing but its ended leases may refer to it.
func (b *board) recycle(j *job) {
	if len(b.spares) < maxSpares {
		b.spares = append(b.spares, j)
	}
}

// discard frees the offset and the key of a job whose message is gone. The job stays due until its check points are acknowledged.
func (b *board) discard(j *job) {
	if !j.hasPoint() {
		b.finish(j)
		return
	}
	j.endLease()
	j.physical = -1
	b.schedule(j, due, 0)
	b.disown(j)
}

// disown takes a job that is not waiting from its queue and its line.
func (b *board) disown(j *job) {
	j.gq.leave(j)
	if l := j.line; l != nil {
		j.line = nil
		l.jobs--
		if out.has(j.state) {
			l.out--
		}
		b.offer(l)
		b.lines.dropIdle(l)
	}
}

// relocate gives a job another record. Its state, its lease and its rank stay.
func (b *board) relocate(j *job, gq *groupQueue, offset int64) {
	b.touch(j.gq)
	j.gq.leave(j)
	j.offset = offset
	gq.enter(j)
	if j.state == waiting && j.line == nil {
		b.enqueue(j)
	}
}

// setLogged records what the log now knows about a job.
func (b *board) setLogged(j *job, l logged) {
	j.logged = l
	if j.gq.jobs[j.offset] == j { // else it is discarded
		j.gq.file(j)
	}
	b.touch(j.gq)
}

// lift takes a job from the heap of its present state. A list of ready jobs drops it later.
func (b *board) lift(j *job) {
	switch {
	case timed.has(j.state):
		heap.Remove(&b.timeline, int(j.index))
	case j.state == waiting && j.line != nil:
		heap.Remove(&j.line.waiting, int(j.index))
		b.lines.waiting--
	}
}

// set changes a job's state, and keeps count of its line's jobs that are out.
func (b *board) set(j *job, next jobState) {
	wasOut := out.has(j.state)
	j.become(next)
	if j.line != nil && wasOut != out.has(next) {
		if wasOut {
			j.line.out--
		} else {
			j.line.out++
		}
	}
	b.touch(j.gq)
	b.onChange()
}

// activate makes the receivers look at a queue.
func (b *board) activate(gq *groupQueue) {
	gq.active = true
	if !gq.listed {
		gq.listed = true
		b.activeQueues.push(gq)
	}
}

// alert is activate that also wakes a receiver. A receiver's own search must not wake it, or it would never sleep.
func (b *board) alert(gq *groupQueue) {
	b.activate(gq)
	b.onWork()
}

// rotate moves on from the first of the active queues.
func (b *board) rotate() {
	gq := b.activeQueues.pop()
	gq.listed = gq.active
	if gq.active {
		b.activeQueues.push(gq)
	}
}

// touch makes the next tick look at a queue.
func (b *board) touch(gq *groupQueue) {
	if !gq.changed {
		gq.changed = true
		b.changedQueues = append(b.changedQueues, gq)
	}
}

// takeChanged returns the queues that were touched since the last call.
func (b *board) takeChanged() []*groupQueue {
	queues := b.changedQueues
	b.changedQueues = nil
	for _, gq := range queues {
		gq.changed = false
	}
	return queues
}
