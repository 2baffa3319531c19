package consumption

import (
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Standing is the present state of one record for one group.
type Standing int

// The standings.
const (
	Unread   Standing = iota
	Popped            // an open job
	Finished          // the group's offset or a mark has passed it
	Dead
	Redriven  // a dead letter that was given back
	Cancelled // a dead letter that a program has cancelled
)

// StandingOf returns the standing of a record of a topic, a retry topic or a dead-letter topic. The job is nil unless it is popped.
func StandingOf(r *commitlog.Record, group string, offsets *config.ConsumerOffsets, jobs *pops.State) (Standing, *pops.Job) {
	topic := string(r.Topic)
	if owner, dead := strings.CutPrefix(topic, names.DeadLetterPrefix); dead && owner == group {
		return standingOfLetter(r, group, jobs), nil
	}
	next, _ := offsets.At(topic, group, r.QueueID)
	switch job, done := jobs.At(topic, group, r.QueueID, r.QueueOffset); {
	case job != nil:
		return Popped, job
	case done, r.QueueOffset < next, pops.IsParked(r):
		return Finished, nil
	}
	return Unread, nil
}

func standingOfLetter(r *commitlog.Record, group string, jobs *pops.State) Standing {
	k, _ := pops.KeyOf(propertyOf(r, message.PropertyRetryTopic), group)
	switch end := jobs.Letters(k).EndOfLetter(r.QueueOffset); {
	case end == 0 || r.QueueID != 0:
		return Dead
	case end == pops.MarkLetterMoved: // a later record is the letter now
		return Finished
	case end == pops.MarkLetterCancelled:
		return Cancelled
	}
	return Redriven
}

// Cause says why a record is in a retry topic.
type Cause int

// The causes.
const (
	SentBack       Cause = iota // by a pull consumer
	Unacknowledged              // after a pop
	Moved                       // by retention, as an open job
	SentAgain                   // by a resend or a redrive
	Postponed                   // by its worker, before its first attempt
)

// CauseOf returns the cause of a record in a group's retry topic. afterDeath says that the group's previous copy is a dead letter.
func CauseOf(r *commitlog.Record, group string, afterDeath bool) Cause {
	_, popped := names.CutPopRetry(string(r.Topic), group)
	neverPopped := propertyOf(r, reserved.FirstPop) == ""
	startsOver := afterDeath || neverPopped
	switch {
	case pops.IsParked(r):
		return Moved
	case r.ReconsumeTimes == 0 && startsOver:
		return SentAgain
	case r.ReconsumeTimes == 0 && popped && propertyOf(r, reserved.Owner) != "" && propertyOf(r, reserved.Rank) == "":
		return Postponed
	case popped:
		return Unacknowledged
	}
	return SentBack
}

func propertyOf(r *commitlog.Record, name string) string {
	return string(message.Lookup(r.Properties, name))
}
