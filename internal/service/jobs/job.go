package jobs

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// jobState is where a job is in its life. The package comment draws the states, and only a board changes them.
type jobState uint8

const (
	fresh     jobState = iota // it was just found in a queue or in the log
	waiting                   // it can be handed out, once it is the oldest of its key
	running                   // a worker has it until the deadline
	refused                   // like running, but its acknowledgement has found no room on the disk
	delayed                   // its worker has asked for a retry at the deadline
	cancelled                 // the log has it as finished, but its worker may still run; it keeps its key until the deadline
	due                       // at the deadline the service must copy it, or end it
	moving                    // the service is writing that
	finished
)

var stateNames = [...]string{"fresh", "waiting", "running", "refused", "delayed", "cancelled", "due", "moving", "finished"}

func (s jobState) String() string { return stateNames[s] }

// stateSet holds one bit for each state.
type stateSet uint16

func (set stateSet) has(s jobState) bool { return set&(1<<s) != 0 }

const (
	// leased are the states in which a lease or a receipt may stand for the job.
	leased stateSet = 1<<running | 1<<refused | 1<<delayed
	// timed are the states with a deadline.
	timed = leased | 1<<cancelled | 1<<due
	// out are the states in which a job keeps all others of its key back.
	out = timed | 1<<moving
)

// successors lists the states that can follow each state. A reset or a trim can finish any job, or make it due.
var successors = [...]stateSet{
	fresh:     1<<waiting | 1<<running | 1<<delayed | 1<<due | 1<<finished,
	waiting:   1<<running | 1<<due | 1<<finished,
	running:   out | 1<<waiting | 1<<finished,
	refused:   out | 1<<waiting | 1<<finished,
	delayed:   out&^(1<<cancelled) | 1<<waiting | 1<<finished,
	cancelled: 1 << finished,
	due:       1<<waiting | 1<<due | 1<<moving | 1<<finished,
	moving:    1<<waiting | 1<<due | 1<<finished,
	finished:  0,
}

// logged is what the log knows about a job.
type logged uint8

const (
	notLogged logged = iota // only the group's offset, which waits at the job, brings it back after a crash
	counted                 // a mark has its attempts, but not its deadline
	held                    // a mark has both; the group's offset still waits at the job
	adopted                 // like held, from RocketMQ's revive.OrderFile
	outdated                // a check point has an earlier attempt; the group's offset may pass the job
	pointed                 // a check point has the present attempt
)

// condition is what has become of a job's record.
type condition uint8

const (
	intact    condition = iota
	oversized           // it is too large for a dead letter
	missing             // damage or retention has taken it
	removed             // it was trimmed, deleted with its topic, or is not for the group; that is no loss
)

// job is a message that a group has read and not finished. It takes 128 bytes, which bounds the memory of a waiting message.
type job struct {
	gq               *groupQueue
	offset, physical int64 // physical is -1 if the message is gone
	since, deadline  int64 // ms
	issued           int64 // ms: the time in its Receipt; 0 if this process has not handed it out, -1 if it has none
	points           []*pops.Point
	taker            *taker // or nil
	line             *line  // nil unless the job has a key

	place          int64  // with tie: its rank
	tie            int32  // see rank
	index          int32  // in board.timeline, or in line.waiting
	looseIndex     int32  // in groupQueue.loose, or -1
	size           int32  // bytes of the record
	earlier, tries int32  // attempts with earlier copies, and with this record
	lease          uint32 // changes when a receipt ends

	state     jobState
	logged    logged
	condition condition
	claimed   bool // an edit is being written; this is a lock, and no part of the state
}

// taker is what the jobs of one request share, if that is of a POP consumer or of a handler. Only answering changes.
type taker struct {
	attemptID string
	holder    context.Context // the jobs are renewed while it lives; may be nil
	invisible int64           // ms

	interrupt func(why error) // nil unless it is a Handler
	answering bool            // the handler itself is ending the lease
}

// become changes the job's state.
func (j *job) become(next jobState) {
	if !successors[j.state].has(next) {
		panic(fmt.Sprintf("jobs: a %v job cannot become %v", j.state, next))
	}
	j.state = next
}

func (j *job) attempt() int { return int(j.earlier) + int(j.tries) }

func (j *job) rank() rank { return rank{j.place, j.tie} }

// hasPoint reports whether the job has a check point, so that the group's offset may pass it.
func (j *job) hasPoint() bool { return j.logged >= outdated }

// hasMark reports whether a mark holds the job in its place.
func (j *job) hasMark() bool { return j.logged != notLogged && !j.hasPoint() }

// isRecorded reports whether the log has the job's present deadline.
func (j *job) isRecorded() bool {
	return j.logged == held || j.logged == adopted || j.logged == pointed
}

// isUntouched reports whether the group has only read the job. After a crash it is as good as unread.
func (j *job) isUntouched() bool { return j.logged == notLogged && j.issued == 0 }

// inLine is pops.Job.InLine.
func (j *job) inLine() bool { return j.state == waiting && j.tries == 0 && j.issued == 0 }

// isBehindKey reports whether the log shows that the job has waited for an older one. Only a group with an order has such jobs.
func (j *job) isBehindKey() bool { return j.inLine() && j.hasPoint() }

// isUnread reports whether the job counts as an unread message or an unread retry. A retry with a check point does not.
func (j *job) isUnread() bool {
	isRecordedRetry := j.gq.HasRetries() && j.hasPoint()
	return j.inLine() && !isRecordedRetry
}

// comesAlone reports whether a process has died during the job's last attempt.
func (j *job) comesAlone() bool { return j.logged == counted && j.issued == 0 }

// isReadable reports whether the job's record is not known to be gone.
func (j *job) isReadable() bool { return j.condition <= oversized }

// hasTime reports whether the job's deadline is still to come.
func (j *job) hasTime(now int64) bool { return timed.has(j.state) && j.endsAfter(now) }

func (j *job) endsAfter(now int64) bool { return j.deadline > now || j.hasHandler() }

func (j *job) attemptID() string {
	if j.taker == nil {
		return ""
	}
	return j.taker.attemptID
}

func (j *job) isRenewed() bool { return j.taker != nil && j.taker.holder != nil }

// endReceipt ends the job's lease and its renewal. issued is the time of the next receipt, or -1.
func (j *job) endReceipt(issued int64) {
	j.endLease()
	j.issued, j.taker = issued, nil
}

func (j *job) endLease() {
	j.lease++
	j.interruptHandler(errTaken)
}

// isReturned reports whether a waiting job has come back from a worker of this process.
func (j *job) isReturned() bool { return j.issued < 0 }

// waitKind says why a job that no worker has cannot start.
type waitKind uint8

const (
	noWait    waitKind = iota
	forRetry           // its worker has given it back until the deadline
	behindKey          // no worker has had its record
)

// attemptRecord is what the log is told about an attempt.
type attemptRecord struct {
	tries     int32
	waits     waitKind
	deadline  int64  // ms; in a mark, 0 lets the job return at once after a crash
	lastError string // of a failure that the log has yet to learn
}

// isPostponed reports whether the job waits for a retry, although it has used no attempt with its record.
func (a attemptRecord) isPostponed() bool { return a.waits == forRetry && a.tries == 0 }

// until returns the job's present attempt with a deadline.
func (j *job) until(deadline int64) attemptRecord {
	a := attemptRecord{tries: j.tries, deadline: deadline}
	switch {
	case j.state == delayed:
		a.waits = forRetry
	case j.inLine():
		a.waits = behindKey
	}
	return a
}

// appendHeld appends the marks of a job that keeps its place.
func (j *job) appendHeld(marks []pops.Mark, a attemptRecord) []pops.Mark {
	q := j.gq.QueueKey
	marks = append(marks, pops.Mark{Kind: pops.MarkHeld, Queue: q, Offset: j.offset, Tries: a.tries, Since: j.since, Deadline: a.deadline, LastError: a.lastError})
	switch {
	case a.isPostponed():
		return append(marks, pops.Mark{Kind: pops.MarkPostponed, Queue: q, Offset: j.offset})
	case a.waits != noWait:
		return append(marks, pops.Mark{Kind: pops.MarkFailed, Queue: q, Offset: j.offset})
	}
	return marks
}
