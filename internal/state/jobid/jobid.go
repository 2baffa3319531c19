// Package jobid has the two things that name a job in its records: its id, and the name that a user may give it.
//
// The id of a plain job is the place of its message in the topic. A timed job needs its id before it has such a place. So its id has
// the queue offset of its timer instead, as a negative number. The delivered copy states that id in a property.
//
//	put      record                         id
//	plain    topic, queue 3, offset 17      3:17
//	timed    timer topic, offset 40         3:-42, also after it has arrived at offset 18 of queue 3
//
// A name is a property of the job's message, and each retry copy repeats it. So a name needs no state of its own. It is taken while
// the group has an unfinished record with that property, and thus follows the job through crashes, cuts, copies and exports.
package jobid

import (
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// ID names a job, whichever record it has now.
type ID struct {
	QueueID int32 // -1 for a copy that does not name its original; see backlog.Original.StandIn
	Offset  int64
}

// NoOffset is the Offset of no job.
const NoOffset = -1

// TimedOffset returns the Offset of a job whose timer has a queue offset. It is its own inverse.
func TimedOffset(at int64) int64 { return NoOffset - 1 - at }

// IsTimed reports whether the id is that of a timed job.
func (id ID) IsTimed() bool { return id.QueueID >= 0 && id.Offset < NoOffset }

// String returns the form QUEUE:OFFSET.
func (id ID) String() string { return string(id.AppendTo(nil)) }

// AppendTo appends the result of String.
func (id ID) AppendTo(b []byte) []byte {
	b = strconv.AppendInt(b, int64(id.QueueID), 10)
	return strconv.AppendInt(append(b, ':'), id.Offset, 10)
}

// Parse reads a result of [ID.String].
func Parse(text string) (_ ID, ok bool) {
	first, second, found := strings.Cut(text, ":")
	if !found {
		return ID{}, false
	}
	queueID, err1 := strconv.ParseInt(first, 10, 32)
	offset, err2 := strconv.ParseInt(second, 10, 64)
	return ID{int32(queueID), offset}, err1 == nil && err2 == nil
}

// ParseTimed is Parse for the id of a timed job. Any other text gives zero.
func ParseTimed(text string) ID {
	if id, ok := Parse(text); ok && id.IsTimed() {
		return id
	}
	return ID{}
}

// Stated returns the id of the timed job that a record states, or zero.
func Stated(r *commitlog.Record) ID {
	return ParseTimed(string(message.Lookup(r.Properties, reserved.JobID)))
}

// OfTimer returns the id of the job that waits as a record of the timer topic, and is meant for a queue.
func OfTimer(r *commitlog.Record, queueID int32) ID {
	if id := Stated(r); id.IsTimed() {
		return id
	}
	return ID{queueID, TimedOffset(r.QueueOffset)}
}

// Label returns the value of the property reserved.JobName.
func Label(group, name string) string { return group + " " + name }

// NameIn returns the name that a job has in a group, or "".
func NameIn(group string, p message.Properties) string {
	label, _ := p.Get(reserved.JobName)
	if owner, name, _ := strings.Cut(label, " "); owner == group {
		return name
	}
	return ""
}
