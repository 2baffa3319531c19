package pops

import (
	"cmp"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// A job that kills its process cannot report an error, so the reason is inferred. A work queue puts the time of its first round into its
// [MarkLimit], and [MarkClosed] ends that. A job is [Job.Held] if it was handed out since then, and has no answer. Once that process
// is gone, it has died during the attempt. The next writer notes that on the job's retry copy or dead letter, as reserved.Died.
//
// A broker's marks have no such time, because its consumers outlive it.

// WithDeath returns the last error of a job whose process has died.
func WithDeath(lastError string) string {
	const died = "its process died during the last attempt"
	if lastError == "" {
		return died
	}
	return died + "; before that: " + lastError
}

// LastErrorOf returns the text of the last failure that a retry copy or a dead letter holds, or "".
func LastErrorOf(r *commitlog.Record) string {
	if message.Lookup(r.Properties, reserved.Died) != nil {
		return WithDeath(storedError(r))
	}
	return storedError(r)
}

func storedError(r *commitlog.Record) string {
	return string(message.Lookup(r.Properties, reserved.LastError))
}

// Reason returns the last error of the job that has a record. isStopped reports whether the store is known to have no writer.
func (j *Job) Reason(r *commitlog.Record, isStopped func() bool) string {
	if j.Held && isStopped() {
		return WithDeath(cmp.Or(j.LastError, storedError(r)))
	}
	return cmp.Or(j.LastError, LastErrorOf(r))
}

// isHeldSince returns Job.Held, for the group's entry in State.HeldSince.
func (j *Job) isHeldSince(since int64) bool {
	isUnanswered := j.Tries > 0 && !j.Failed && !j.Removed && !j.Gone
	return since > 0 && j.Since >= since && isUnanswered
}
