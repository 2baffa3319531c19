package board

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// State is where a job is in its life. The package comment draws the states, and only a board changes them.
type State uint8

// The states.
const (
	fresh     State = iota // it was just found in a queue or in the log
	Waiting                // it can be handed out, once it is the oldest of its key
	Running                // a worker has it until the deadline
	Refused                // like running, but its acknowledgement has found no room on the disk
	Delayed                // its worker has asked for a retry at the deadline
	Cancelled              // the log has it as finished, but its worker may still run; it keeps its key until the deadline
	Due                    // at the deadline the service must copy it, or end it
	Moving                 // the service is writing that
	Finished
)

var stateNames = [...]string{"fresh", "waiting", "running", "refused", "delayed", "cancelled", "due", "moving", "finished"}

// String returns the name of the state.
func (s State) String() string { return stateNames[s] }

// stateSet holds one bit for each state.
type stateSet uint16

func (set stateSet) Has(s State) bool { return set&(1<<s) != 0 }

const (
	// Leased are the states in which a lease or a receipt may stand for the job.
	Leased stateSet = 1<<Running | 1<<Refused | 1<<Delayed
	// Timed are the states with a deadline.
	Timed = Leased | 1<<Cancelled | 1<<Due
	// out are the states in which a job keeps all others of its key back.
	out = Timed | 1<<Moving
)

// successors lists the states that can follow each state. A reset or a trim can finish any job, or make it due.
var successors = [...]stateSet{
	fresh:     1<<Waiting | 1<<Running | 1<<Delayed | 1<<Due | 1<<Finished,
	Waiting:   1<<Running | 1<<Due | 1<<Finished,
	Running:   out | 1<<Waiting | 1<<Finished,
	Refused:   out | 1<<Waiting | 1<<Finished,
	Delayed:   out&^(1<<Cancelled) | 1<<Waiting | 1<<Finished,
	Cancelled: 1 << Finished,
	Due:       1<<Waiting | 1<<Due | 1<<Moving | 1<<Finished,
	Moving:    1<<Waiting | 1<<Due | 1<<Finished,
	Finished:  0,
}

// Logged is what the log knows about a job.
type Logged uint8

// The degrees, from nothing to a check point.
const (
	NotLogged Logged = iota // only the group's offset, which waits at the job, brings it back after a crash
	Counted                 // a mark has its attempts, but not its deadline
	Held                    // a mark has both; the group's offset still waits at the job
	Adopted                 // like held, from RocketMQ's revive.OrderFile
	outdated                // a check point has an earlier attempt; the group's offset may pass the job
	Pointed                 // a check point has the present attempt
)

// Condition is what has become of a job's record.
type Condition uint8

// The conditions.
const (
	intact    Condition = iota
	Replaced            // the log has it as finished, but its worker goes on; see succession.go
	Oversized           // it is too large for a dead letter
	Missing             // damage or retention has taken it
	Removed             // it was trimmed, deleted with its topic, or is not for the group; that is no loss
)

// Job is a message that a group has read and not finished. It takes 128 bytes, which bounds the memory of a waiting message.
type Job struct {
	Queue            *Queue
	Offset, Physical int64 // physical is -1 if the message is gone
	Since, Deadline  int64 // ms
	Issued           int64 // ms: the time in its Receipt; 0 if this process has not handed it out, -1 if it has none
	Points           []*pops.Point
	Taker            *Taker // or nil
	Line             *Line  // nil unless the job has a key
	LastError        string // "" unless it is newer than the job's record

	Place          int64  // with tie: its rank
	tie            int32  // see rank
	index          int32  // in Board.Timeline, or in Line.Waiting
	looseIndex     int32  // in Queue.loose, or -1
	Size           int32  // bytes of the record
	Earlier, Tries int32  // attempts with earlier copies, and with this record
	Lease          uint32 // changes when a receipt ends

	State     State
	Logged    Logged
	Condition Condition
	Claimed   bool // an edit is being written; this is a lock, and no part of the state
}

// Taker is what the jobs of one request share, if that is of a POP consumer or of a handler. Only Answering and Answered change.
type Taker struct {
	AttemptID string
	Holder    context.Context // the jobs are renewed while it lives; may be nil
	Invisible int64           // ms

	Interrupt func(why error) // nil unless it is a handler; why is nil if the lease has just ended
	Answering bool            // the handler itself is ending the lease
	Answered  atomic.Bool     // such an answer has ended a lease; the handler's goroutine reads and resets it without the lock
}

// become changes the job's state.
func (j *Job) become(next State) {
	if !successors[j.State].Has(next) {
		panic(fmt.Sprintf("jobs: a %v job cannot become %v", j.State, next))
	}
	j.State = next
}

// Attempt returns the number of the present or last attempt, with all records of the job.
func (j *Job) Attempt() int { return int(j.Earlier) + int(j.Tries) }

// Rank returns the job's age among those of its key.
func (j *Job) Rank() Rank { return Rank{j.Place, j.tie} }

// HasPoint reports whether the job has a check point, so that the group's offset may pass it.
func (j *Job) HasPoint() bool { return j.Logged >= outdated }

// HasMark reports whether a mark holds the job in its place.
func (j *Job) HasMark() bool { return j.Logged != NotLogged && !j.HasPoint() }

// isRecorded reports whether the log has the job's present deadline.
func (j *Job) isRecorded() bool {
	return j.Logged == Held || j.Logged == Adopted || j.Logged == Pointed
}

// IsUntouched reports whether the group has only read the job. After a crash it is as good as unread.
func (j *Job) IsUntouched() bool { return j.Logged == NotLogged && j.Issued == 0 }

// InLine is pops.Job.InLine.
func (j *Job) InLine() bool { return j.State == Waiting && j.Tries == 0 && j.Issued == 0 }

// IsBehindKey reports whether the log shows that the job has waited for an older one. Only a group with an order has such jobs.
func (j *Job) IsBehindKey() bool { return j.InLine() && j.HasPoint() }

// IsUnread reports whether the job counts as an unread message or an unread retry. A retry with a check point does not.
func (j *Job) IsUnread() bool {
	isRecordedRetry := j.Queue.HasRetries() && j.HasPoint()
	return j.InLine() && !isRecordedRetry
}

// ComesAlone reports whether a process has died during the job's last attempt.
func (j *Job) ComesAlone() bool { return j.Logged == Counted && j.Issued == 0 }

// IsReadable reports whether the job's record is not known to be gone.
func (j *Job) IsReadable() bool { return j.Condition <= Oversized }

// HasTime reports whether the job's deadline is still to come.
func (j *Job) HasTime(now int64) bool { return Timed.Has(j.State) && j.EndsAfter(now) }

// EndsAfter reports whether the job's time runs beyond a moment. That of a handler never ends.
func (j *Job) EndsAfter(now int64) bool { return j.Deadline > now || j.HasHandler() }

// AttemptID returns the id of the ordered pop that has the job, or "".
func (j *Job) AttemptID() string {
	if j.Taker == nil {
		return ""
	}
	return j.Taker.AttemptID
}

// IsRenewed reports whether the job has a holder that moves its deadline.
func (j *Job) IsRenewed() bool { return j.Taker != nil && j.Taker.Holder != nil }

// EndReceipt ends the job's lease and its renewal. issued is the time of the next receipt, or -1.
func (j *Job) EndReceipt(issued int64) {
	j.endLease()
	j.Issued, j.Taker = issued, nil
}

func (j *Job) endLease() {
	j.Lease++
	j.InterruptHandler(nil)
}

// IsReturned reports whether a waiting job has come back from a worker of this process.
func (j *Job) IsReturned() bool { return j.Issued < 0 }

// WaitKind says why a job that no worker has cannot start.
type WaitKind uint8

// The reasons.
const (
	NoWait    WaitKind = iota
	ForRetry           // its worker has given it back until the deadline
	behindKey          // no worker has had its record
)

// AttemptRecord is what the log is told about an attempt.
type AttemptRecord struct {
	Tries     int32
	Waits     WaitKind
	Deadline  int64  // ms; in a mark, 0 lets the job return at once after a crash
	LastError string // of a failure that the log has yet to learn
}

// IsPostponed reports whether the job waits for a retry, although it has used no attempt with its record.
func (a AttemptRecord) IsPostponed() bool { return a.Waits == ForRetry && a.Tries == 0 }

// Until returns the job's present attempt with a deadline.
func (j *Job) Until(deadline int64) AttemptRecord {
	a := AttemptRecord{Tries: j.Tries, Deadline: deadline}
	switch {
	case j.State == Delayed:
		a.Waits = ForRetry
	case j.InLine():
		a.Waits = behindKey
	}
	return a
}

// AppendHeld appends the marks of a job that keeps its place.
func (j *Job) AppendHeld(marks []pops.Mark, a AttemptRecord) []pops.Mark {
	q := j.Queue.QueueKey
	marks = append(marks, pops.Mark{Kind: pops.MarkHeld, Queue: q, Offset: j.Offset, Tries: a.Tries, Since: j.Since, Deadline: a.Deadline, LastError: a.LastError})
	switch {
	case a.IsPostponed():
		return append(marks, pops.Mark{Kind: pops.MarkPostponed, Queue: q, Offset: j.Offset})
	case a.Waits != NoWait:
		return append(marks, pops.Mark{Kind: pops.MarkFailed, Queue: q, Offset: j.Offset})
	}
	return marks
}

// HasHandler reports whether a function of this process works on the job.
func (j *Job) HasHandler() bool { return j.Taker != nil && j.Taker.Interrupt != nil }

// InterruptHandler takes a job from its handler, if it has one. The deadline counts from then on.
func (j *Job) InterruptHandler(why error) {
	if !j.HasHandler() {
		return
	}
	switch {
	case !j.Taker.Answering:
		j.Taker.Interrupt(why)
	case why == nil:
		j.Taker.Answered.Store(true)
	}
	j.Taker.Answering = false
	j.Taker = nil
}

// HasKeyedPoint reports whether the job's check point says that younger jobs of its key wait for it.
func (j *Job) HasKeyedPoint() bool { return len(j.Points) > 0 && j.Points[0].Keyed }

// IsWithWorker reports whether a worker may be at a job.
func (j *Job) IsWithWorker(now int64) bool {
	return (j.State == Running || j.State == Refused) && j.EndsAfter(now)
}
