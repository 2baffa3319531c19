package pops

import (
	"bytes"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Undo lowers the offsets that rest on the records about jobs which a cut takes. The trailers of work queues do that too, but
// RocketMQ writes none, and damage can take one. The zero value is ready to use.
type Undo struct {
	earliest map[Place]cutPop
	lowest   map[GroupQueueKey]int64 // the offsets to which the groups go back
	passed   []Place                 // the offsets that work queues and resets have set
	revived  bool                    // RocketMQ has made a retry copy
}

// cutPop is the earliest pop of a message among the cut records.
type cutPop struct {
	time  int64
	begun bool // its check point is cut too
}

// Add takes in a record of the cut. The order does not matter.
func (u *Undo) Add(r *commitlog.Record) {
	switch {
	case string(r.Topic) == names.TimerTopic:
		if t, _ := timerindex.Parse(r); t.IsRevive() && t.Rolls == 0 {
			u.addRevive(r)
		}
	case string(r.Topic) == names.JobsTopic:
		k, marks, _ := DecodeMarks(r.Body) // an invalid body has no marks
		for _, m := range marks {
			if m.Kind == MarkDone {
				u.lower(GroupQueueKey{k, m.Queue}, m.Offset)
			}
			setsOffset := m.Kind == MarkPassed || m.Kind == MarkReset
			if setsOffset && m.Offset > 0 {
				u.passed = append(u.passed, Place{GroupQueueKey{k, m.Queue}, m.Offset})
			}
		}
	case !u.revived && bytes.HasPrefix(r.Topic, []byte(names.RetryPrefix)): // our own copies name their owner
		u.revived = message.Lookup(r.Properties, reserved.FirstPop) != nil && message.Lookup(r.Properties, reserved.Owner) == nil
	}
}

// Passed lists the offsets that work queues and resets have set in the cut. It knows them even if their trailers are lost.
func (u *Undo) Passed() []Place { return u.passed }

func (u *Undo) addRevive(stored *commitlog.Record) {
	r, err := revive.Decode(tagOf(stored), stored.Body)
	if err != nil {
		return
	}
	if u.earliest == nil {
		u.earliest = map[Place]cutPop{}
	}
	for _, at := range r.Offsets {
		p := Place{QueueKeyOf(r.Topic, r.Group, r.QueueID), at}
		if old, known := u.earliest[p]; !known || r.Time < old.time || r.Time == old.time && r.CheckPoint {
			u.earliest[p] = cutPop{r.Time, r.CheckPoint}
		}
	}
}

func (u *Undo) lower(key GroupQueueKey, at int64) {
	if u.lowest == nil {
		u.lowest = map[GroupQueueKey]int64{}
	}
	if old, known := u.lowest[key]; !known || at < old {
		u.lowest[key] = at
	}
}

// Apply lowers the offsets. Call it after the trailers of the cut are taken back.
//
// A group goes back to each job whose first check point is cut. A retry copy of RocketMQ does not name its check point, so
// after the cut of one the revive queues are read from their start.
func (u *Undo) Apply(offsets *progress.Tables) {
	for p, first := range u.earliest {
		if first.begun && p.Offset >= 0 {
			u.lower(p.GroupQueueKey, p.Offset)
		}
	}
	for _, o := range offsets.List() {
		if to, ok := u.lowest[QueueKeyOf(o.Topic, o.Group, o.QueueID)]; ok && o.Offset > to {
			offsets.SetOffset(o.Topic, o.Group, o.QueueID, to)
		} else if u.revived && o.Group == revive.Group && strings.HasPrefix(o.Topic, names.RevivePrefix) {
			offsets.SetOffset(o.Topic, o.Group, o.QueueID, -1) // it names the last finished record
		}
	}
}
