package pops

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/codec"
)

// MarkKind says what a mark means.
type MarkKind int64

// The kinds of marks.
const (
	MarkLimit           MarkKind = iota + 1 // unrecorded jobs may reach Offset in this queue, and a window past the group's offset in any queue; for Since see reason.go
	MarkClosed                              // all jobs are recorded, which ends the limits
	MarkHeld                                // the job was handed out Tries times; Deadline 0 means that it returns at once
	MarkDone                                // the job is finished, although the group's offset has not passed it
	MarkPassed                              // the group's offset has reached Offset, which ends the marks before it
	MarkReset                               // the group's offset was set from outside, which ends the marks of the queue's jobs
	MarkRestored                            // the groups have gone back for a loss; see [State.RestoredMarks]
	MarkPending                             // the unread messages before Offset may be lost jobs, or have waited for an ordered one
	MarkFailed                              // the held job waits for its retry
	MarkEnded                               // the retries before Offset belong to a deleted group
	MarkRedriven                            // the topic's dead letters before Offset were redriven
	MarkMoved                               // the group was reset to Offset at the time Since, and its pull consumers must follow
	MarkFollowed                            // they need not follow any more
	MarkPostponed                           // like MarkFailed, for a job that has used no attempt with this record
	MarkCancelled                           // the job was cancelled, which other records before it carry out; Tries is 0 for an unread message
	MarkLetterRedriven                      // the dead letter at Offset was redriven alone
	MarkLetterCancelled                     // the dead letter at Offset was cancelled
	MarkLetterMoved                         // an earlier release has written the dead letter at Offset again
	MarkLost                                // the record at Offset is a [Loss] that only the writer of the mark could see
	MarkHabits                              // the habits that the table of groups lacks, instead of those of earlier marks; see [ReadHabits]
)

// Mark is one fact about a group. The body of a record in names.JobsTopic is "topic@group\n" and a list of marks. Each mark
// is seven signed varints: kind, from, queue id, offset, tries, since, deadline. Unknown kinds are skipped.
type Mark struct {
	Kind            MarkKind
	Queue           QueueKey
	Offset          int64
	Tries           int32
	Since, Deadline int64 // ms
	// LastError is the text of a held job's last failure. It is stored as a property of the record that begins with the mark, so
	// that the body keeps the layout that all releases read.
	LastError string
}

// isAboutLetters reports whether a mark concerns dead letters, which outlive their topic.
func (m Mark) isAboutLetters() bool {
	return m.Kind == MarkRedriven || m.Kind == MarkLetterRedriven || m.Kind == MarkLetterCancelled || m.Kind == MarkLetterMoved
}

// MarksPerRecord keeps a record small enough for any segment.
const MarksPerRecord = 32

// CutRecord splits off the marks that the next record holds.
func CutRecord(marks []Mark) (record, rest []Mark) {
	n := min(1, len(marks))
	for n < min(MarksPerRecord, len(marks)) && marks[n].LastError == "" {
		n++
	}
	return marks[:n], marks[n:]
}

var errMarks = errors.New("not a list of work queue marks")

// AppendMarks appends the body of a record to b.
func AppendMarks(b []byte, k Key, marks []Mark) []byte {
	const usualMark = 24 // bytes
	b = slices.Grow(b, len(k.Topic)+len(k.Name)+2+usualMark*len(marks))
	b = append(append(b, k.Topic...), '@')
	b = append(append(b, k.Name...), '\n')
	for _, m := range marks {
		for _, n := range [...]int64{int64(m.Kind), int64(m.Queue.From), int64(m.Queue.ID), m.Offset, int64(m.Tries), m.Since, m.Deadline} {
			b = binary.AppendVarint(b, n)
		}
	}
	return b
}

// DecodeMarks reads the body of a record. The result does not alias it.
func DecodeMarks(body []byte) (k Key, marks []Mark, err error) {
	head, _, found := strings.Cut(string(body), "\n")
	if k.Topic, k.Name, _ = strings.Cut(head, "@"); !found || k.Topic == "" || k.Name == "" {
		return k, nil, errMarks
	}
	r := codec.NewReader(body[len(head)+1:])
	number := func() int64 { return r.Varint(math.MinInt64, math.MaxInt64) }
	for r.More() {
		marks = append(marks, Mark{
			Kind: MarkKind(number()), Queue: QueueKey{From(r.Varint(0, int64(FromRetryV2))), int32(r.Varint(0, math.MaxInt32))},
			Offset: r.Varint(0, math.MaxInt64), Tries: int32(r.Varint(0, math.MaxInt32)), Since: number(), Deadline: number(),
		})
	}
	if r.Err() != nil {
		return k, nil, errMarks
	}
	return k, marks, nil
}
