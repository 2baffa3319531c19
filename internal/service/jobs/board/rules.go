package board

import (
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// These rules say how the log records a job, and what becomes of it when its time is over. They depend on how the group is open.

// Order says which jobs share a key, and so wait for each other.
type Order uint8

// The orders.
const (
	Unordered Order = iota
	InRuns          // RocketMQ's ordered pop: like ByQueue, but an answer may hold several jobs of a queue
	ByQueue         // the key is the queue of the original message
	ByKey           // the key is that queue and the message's order key; a message without one waits for nothing
)

// IsByQueue reports whether a queue has one key. RocketMQ calls such a group orderly.
func (o Order) IsByQueue() bool { return o == InRuns || o == ByQueue }

// isOwn reports whether the order is one of package workqueue, which need not behave as RocketMQ does.
func (o Order) isOwn() bool { return o == ByQueue || o == ByKey }

// IsOpen reports whether a work queue or a broker has the group open.
func (b *Board) IsOpen() bool { return b.maxAttempts != nil }

// StaysInPlace reports whether a job is recorded by a mark, so that the group's offset waits at it. RocketMQ's ordered pops then
// continue there. Any other job gets a check point.
func (b *Board) StaysInPlace(j *Job) bool {
	if j.HasPoint() {
		return false
	}
	return !b.IsOpen() || b.Order.IsByQueue()
}

// NeedsCopy reports whether a job whose time is over moves to the retry topic, or ends. Otherwise it comes again from its record.
func (b *Board) NeedsCopy(j *Job) bool {
	switch {
	case !j.IsReadable():
		return true
	case b.StaysInPlace(j), b.SparesCopies:
		return false
	case !b.IsOpen(): // a million messages may wait behind a key
		return !j.InLine()
	}
	return !b.Order.isOwn() && !j.IsBehindKey() // a follower waits in place; see succession.go
}

// HasOwnKey reports whether a job follows an order that RocketMQ's check points do not have. In a closed group, only its check point
// shows that.
func (b *Board) HasOwnKey(j *Job) bool {
	if b.IsOpen() && b.Order == Unordered {
		return false
	}
	isInOwnLine := j.Line != nil && b.Order.isOwn() // after an opening, a job gets its line only at the first round
	return isInOwnLine || j.HasKeyedPoint()
}

// Exhausted reports whether a job of an open group has used up its attempts.
func (b *Board) Exhausted(j *Job) bool {
	return b.IsOpen() && j.Attempt() > 0 && j.Attempt() >= b.maxAttempts()
}

// NeedsDeadLetter reports whether a job has used up its attempts, and is not known to be too large for a dead letter.
func (b *Board) NeedsDeadLetter(j *Job) bool { return b.Exhausted(j) && j.Condition != Oversized }

// Overtakes reports whether an older job of a run may be open. The group's offset then cannot pass this one.
func (b *Board) Overtakes(j *Job) bool {
	if b.Order != InRuns || j.HasPoint() {
		return false
	}
	if j.Queue.From != pops.FromTopic { // a retry queue has the copies of all lines
		return true
	}
	return slices.ContainsFunc(j.Queue.Loose, func(other looseJob) bool { return other.Offset < j.Offset && !other.HasPoint() })
}

// ReviveOvertakers lets the acknowledged jobs of a finished run come again after an older one that has failed. As in RocketMQ,
// a worker's last attempts are then in order. The log has them as finished, so a restart spares them.
func (b *Board) ReviveOvertakers(origin *Queue) {
	l := b.Lines.OfQueue(origin)
	if l != nil && l.Out > 0 {
		return
	}
	for _, old := range origin.Overtakers {
		overtookFailure := !l.Admits(old.Rank(), 0)
		if gq := old.Queue; overtookFailure && gq.Done[old.Offset] && !b.Exhausted(old) {
			delete(gq.Done, old.Offset)
			j := b.Add(gq, old.Offset)
			j.Physical, j.Size, j.Tries, j.Since, j.Deadline, j.Issued = old.Physical, old.Size, old.Tries, old.Since, old.Since, -1
			b.Join(j, l, old.Rank())
			b.Wait(j)
		}
	}
	origin.Overtakers = nil
}

// Follow makes a job agree with a stored attempt.
func (b *Board) Follow(j *Job, a AttemptRecord) {
	j.Tries = a.Tries
	j.LastError = cmp.Or(a.LastError, j.LastError)
	if j.HasHandler() { // most handlers are done before this
		b.KeepRenewed(j)
	}
	switch {
	case j.State == Waiting && !b.NeedsCopy(j):
	case !Leased.Has(j.State):
		b.Schedule(j, Due, a.Deadline)
	case a.Waits != NoWait:
		b.Schedule(j, Delayed, a.Deadline)
	case j.State == Refused:
		b.Schedule(j, Refused, a.Deadline)
	default:
		b.Schedule(j, Running, a.Deadline)
	}
}

// Keep handles a due job that could not be moved.
func (b *Board) Keep(j *Job, now int64) {
	if !b.IsOpen() || !j.IsReadable() || b.NeedsDeadLetter(j) {
		b.Schedule(j, Due, now+retryPause)
	} else {
		b.Wait(j)
		j.EndReceipt(-1) // or a postponed job would seem to wait behind a key
	}
}

// AppendSlow appends the jobs of a queue that need a record now, by offset. It leaves the others to the next tick.
func (b *Board) AppendSlow(slow []*Job, gq *Queue, closing bool) []*Job {
	from := len(slow)
	for i := range gq.Loose {
		switch j := &gq.Loose[i]; {
		case !b.lacksRecord(j.Job, closing):
		case j.slow || closing:
			slow = append(slow, j.Job)
		default:
			j.slow = true
			b.Touch(gq)
		}
	}
	slices.SortFunc(slow[from:], compareOffsets)
	return slow
}

// lacksRecord reports whether the log should know more about a loose job.
func (b *Board) lacksRecord(j *Job, closing bool) bool {
	inPlace := b.StaysInPlace(j)
	lacksPoint := !j.HasPoint() && !inPlace
	switch {
	case j.isRecorded() && !lacksPoint:
		return false
	case j.IsUntouched() && inPlace: // the group's offset waits at it
		return false
	case closing, j.State != Waiting, j.Logged == NotLogged, j.Logged == outdated:
		return true
	}
	return lacksPoint && !j.ComesAlone() // without a check point it would hold the offset back
}

// AckInMemory finishes a job unless that needs a record, and reports whether it has.
func (b *Board) AckInMemory(j *Job) bool {
	if j.Logged != NotLogged || b.Overtakes(j) {
		return false
	}
	if j.Line != nil {
		b.Lines.ackLazily(j)
	}
	b.Finish(j)
	b.recycle(j)
	b.Unrecorded = true
	return true
}

// retryPause is the time after which a failed move is tried again, in ms.
const retryPause = 1000

// Open makes the jobs follow an order and a limit of attempts. It returns how many jobs the log shows as waiting behind their keys.
func (b *Board) Open(o Order, maxAttempts func() int) (behindKeys int) {
	b.Order, b.maxAttempts = o, maxAttempts
	isDue := func(j *Job) bool { return j.State == Due }
	if o == Unordered && !b.HasReady() && !slices.ContainsFunc(b.Timeline, isDue) { // spares a slow walk over the maps
		return 0
	}
	jobs := b.SelectJobs(func(j *Job) bool { return o != Unordered || j.State == Waiting || isDue(j) })
	if o != Unordered {
		b.Unlined = append(b.Unlined, jobs...)
	}
	for _, j := range jobs {
		if j.IsBehindKey() {
			behindKeys++
		}
		hasFailedToMove := j.State == Due // an open group can hand it out in place
		mustMove := j.State == Waiting && j.HasPoint() && b.NeedsCopy(j)
		mustDie := j.State == Waiting && b.NeedsDeadLetter(j)
		if hasFailedToMove || mustMove || mustDie {
			b.Schedule(j, Due, 0)
		}
	}
	return behindKeys
}

// Close undoes open, and drops what only workers have needed. The retry copies that the group has only lined up are unread again,
// and the keys of cancelled jobs are free. Replaced jobs end.
func (b *Board) Close() {
	for _, j := range slices.Clone(b.Timeline) {
		if j.State == Cancelled || j.Condition == Replaced {
			b.Finish(j)
		}
	}
	for _, j := range b.SelectJobs(func(j *Job) bool { return j.IsUntouched() && j.State == Waiting && b.StaysInPlace(j) }) {
		j.Queue.Next = min(j.Queue.Next, j.Offset)
		b.Finish(j)
	}
	for j := range b.Renewed {
		b.EndRenewal(j)
	}
	b.dissolveLines()
	b.Order, b.maxAttempts, b.Unlined, b.spares = Unordered, nil, nil, nil
}
