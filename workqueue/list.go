package workqueue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// State is where a job is. [rocketstore.ConsumerGroup.Status] counts the same states, except Finished.
type State int

// The states.
const (
	// Unread jobs have used no attempt, and wait only for a worker or behind their keys. They include the messages that a
	// filter has yet to pass over.
	Unread = State(admin.Unread)
	// Running jobs are with a worker, or were at a crash, and their invisible time is not over.
	Running = State(admin.Running)
	// Retrying jobs have failed or timed out, or wait for the end of a Postpone. Without an order, a job that was given back
	// may stay Retrying until a worker takes it.
	Retrying = State(admin.Retrying)
	// Dead jobs are the dead letters that were neither redriven nor cancelled.
	Dead = State(admin.Dead)
	// Scheduled jobs wait for their time, and are not in the topic yet.
	Scheduled = State(admin.Scheduled)
	// Finished jobs were acknowledged, cancelled, replaced or passed over. No list has them.
	Finished = State(admin.Finished)
)

var stateNames = [...]string{Unread: "unread", Running: "running", Retrying: "retrying", Dead: "dead", Scheduled: "scheduled", Finished: "finished"}

func (s State) isValid() bool { return s >= 0 && int(s) < len(stateNames) }

// String returns the name of the state in small letters.
func (s State) String() string {
	if !s.isValid() {
		return fmt.Sprintf("State(%d)", int(s))
	}
	return stateNames[s]
}

// Info describes a job.
type Info struct {
	ID    ID
	State State
	// Name is that of [PutOptions], or "".
	Name string
	// Attempt is the number of attempts that the job has used, including one that runs. It is 0 for a finished job.
	Attempt int
	// Due is when a scheduled job or a retry comes, or when the invisible time of a running job ends. Otherwise it is zero.
	Due time.Time
	// LastError and Message are as in [Job]. For a retry or a dead letter, LastError also says if a process has died during its last attempt.
	LastError string
	Message   *message.Message
	// Stuck reports that the job's handler ignores the end of its context; see [Queue.Run]. LastError then says so. Such a job is
	// listed as Running even after a cancellation or a reset, but its Message then lacks the body.
	Stuck bool
}

// List shows jobs without taking them, unlike [Queue.Jobs]. It yields those that are in a state when the loop begins. Workers
// pause only while it notes the places of the open jobs, as for a status. It then reads one message at a time, and the loop may
// call Cancel and RetryNow. A job that retention deletes meanwhile may be missing.
//
// List continues after an error that matches [rocketstore.ErrCorrupt]. Any other error is the last value.
func (q *Queue) List(ctx context.Context, s State) iter.Seq2[Info, error] { return q.list(ctx, s, nil) }

// ListAfter is [Queue.List] for the next page: it begins after the last job of a page, which may have left the state meanwhile.
// Lists have the order of the puts, queue by queue. A timed job joins that order when it arrives.
func (q *Queue) ListAfter(ctx context.Context, s State, id ID) iter.Seq2[Info, error] {
	return q.list(ctx, s, (*jobid.ID)(&id))
}

func (q *Queue) list(ctx context.Context, s State, after *jobid.ID) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		if !s.isValid() || s == Finished {
			yield(Info{}, fmt.Errorf("list jobs: no list for %v, want Scheduled, Unread, Running, Retrying or Dead", s))
			return
		}
		var stuck []*lateHandler
		if s == Running && after == nil { // a cancelled job has no place in the order
			stuck = q.late.stuck()
		}
		for listed, err := range admin.List(ctx, q.core, admin.Standing(s), after) {
			info := q.infoOf(listed)
			stuck = slices.DeleteFunc(stuck, func(h *lateHandler) bool { return info.Stuck && h.id == info.ID })
			isLast := err != nil && !errors.Is(err, rocketstore.ErrCorrupt)
			if more := yield(info, err); !more || isLast {
				return
			}
		}
		for _, h := range stuck {
			info := Info{ID: h.id, State: Running, Attempt: h.attempt, Message: &message.Message{Topic: q.topic, QueueID: h.queueID, Properties: h.properties}}
			h.describe(&info)
			if !yield(info, nil) {
				return
			}
		}
	}
}

// infoOf converts a listed job, which may be nil.
func (q *Queue) infoOf(l *admin.Listed) (info Info) {
	if l == nil {
		return info
	}
	info = Info{ID: ID(l.Origin.ID()), State: State(l.Standing), Name: l.NameIn(q.group), Attempt: l.Attempts, LastError: l.LastError}
	l.Message.Properties = reserved.WithoutJob(l.Message.Properties)
	info.Message = &l.Message
	if l.Due != 0 {
		info.Due = time.UnixMilli(l.Due)
	}
	for _, h := range q.late.stuck() {
		if h.id == info.ID && info.State == Running {
			h.describe(&info)
		}
	}
	return info
}
