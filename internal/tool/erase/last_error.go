package erase

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// The last error of a job often quotes its message, so it is erased with it. A retry or a dead letter has the error as a
// property. Marks and check points have it too, and name their job only by its place in a queue.

// jobPlace is the place of a message in a queue.
type jobPlace struct {
	topic  uint64 // a hash
	queue  int32
	offset int64
}

// errorMember finds the last error in the body of a check point.
var errorMember = regexp.MustCompile(`"error":"((?:\\.|[^"\\])*)"`)

// lastErrorOf returns the last error in a record of marks or a check point. The result aliases the record.
func lastErrorOf(r *record) []byte {
	switch topic := destination(r); {
	case string(topic) == names.JobsTopic:
		return message.Lookup(r.Properties, reserved.LastError)
	case bytes.HasPrefix(topic, []byte(names.RevivePrefix)):
		if match := errorMember.FindSubmatch(r.Body); match != nil {
			return match[1]
		}
	}
	return nil
}

// addErasedJob records the places of the message m of a piece, which is erased or will be.
func (p *Plan) addErasedJob(in *piece, m *record) {
	p.erasedJobs[jobPlace{xxhash.Sum64(m.Topic), m.QueueID, m.QueueOffset}] = true
	derive.LightClaims(&in.rec, func(queue []byte, offset int64) { p.erasedJobs[jobPlace{xxhash.Sum64(queue), 0, offset}] = true })
	if original := backlog.OriginalOf(m); original.Offset >= 0 { // it may have expired before the marks that name it
		for _, from := range origin.Of(nil, string(m.Topic), message.Properties(m.Properties)) {
			p.erasedJobs[jobPlace{xxhash.Sum64String(from.Topic), original.QueueID, original.Offset}] = true
		}
	}
}

// concernsErasedJob reports whether the last error in a record of marks or a check point is that of an erased message.
func (p *Plan) concernsErasedJob(r *record) bool {
	erased := func(topic string, queue int32, offset int64) bool {
		return p.erasedJobs[jobPlace{xxhash.Sum64String(topic), queue, offset}]
	}
	if string(r.Topic) == names.JobsTopic {
		k, marks, err := pops.DecodeMarks(r.Body)
		return err == nil && len(marks) > 0 && erased(k.TopicOf(marks[0].Queue.From), marks[0].Queue.ID, marks[0].Offset)
	}
	point, err := revive.Decode(revive.TagCheckPoint, r.Body)
	return err == nil && slices.ContainsFunc(point.Offsets, func(at int64) bool { return erased(point.Topic, point.QueueID, at) })
}
