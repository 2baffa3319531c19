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
	"github.com/rocketstore/rocketstore/message"
)

// State is where an unfinished job is. [rocketstore.ConsumerGroup.Status] counts the same four.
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
)

var stateNames = [...]string{Unread: "unread", Running: "running", Retrying: "retrying", Dead: "dead"}

func (s State) isValid() bool { return s >= 0 && int(s) < len(stateNames) }

// String returns the name of the state in small letters.
func (s State) String() string {
	if !s.isValid() {
		return fmt.Sprintf("State(%d)", int(s))
	}
	return stateNames[s]
}

// Info describes a job in a list.
type Info struct {
	ID ID
	// Attempt is the number of attempts that the job has used, including one that runs.
	Attempt int
	// Due is when a retry comes, or when the invisible time of a running job ends. It is zero for unread and dead jobs.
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
func (q *Queue) List(ctx context.Context, s State) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		if !s.isValid() {
			yield(Info{}, fmt.Errorf("list jobs: unknown %v, want Unread, Running, Retrying or Dead", s))
			return
		}
		var stuck []*lateHandler
		if s == Running {
			stuck = q.late.stuck()
		}
		for listed, err := range admin.List(ctx, q.core, admin.Standing(s)) {
			info := infoOf(listed)
			if i := slices.IndexFunc(stuck, func(h *lateHandler) bool { return h.id == info.ID }); i >= 0 && err == nil {
				stuck[i].describe(&info)
				stuck = slices.Delete(stuck, i, i+1)
			}
			isLast := err != nil && !errors.Is(err, rocketstore.ErrCorrupt)
			if more := yield(info, err); !more || isLast {
				return
			}
		}
		for _, h := range stuck {
			info := Info{ID: h.id, Attempt: h.attempt, Message: &message.Message{Topic: q.topic, QueueID: h.queueID, Properties: h.properties}}
			h.describe(&info)
			if !yield(info, nil) {
				return
			}
		}
	}
}

// infoOf converts a listed job, which may be nil.
func infoOf(l *admin.Listed) (info Info) {
	if l == nil {
		return info
	}
	info = Info{ID: ID(l.ID), Attempt: l.Attempts, LastError: l.LastError, Message: &l.Message}
	if l.Due != 0 {
		info.Due = time.UnixMilli(l.Due)
	}
	return info
}
