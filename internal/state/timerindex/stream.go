package timerindex

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Stream finds the finished timers in records that can be read only in order, and lack queues and done lists, as in an export.
// It applies the rules of [Index] that go by name. Memory grows with the number of timers. The zero value is ready to use.
type Stream struct {
	open     map[hashedName][]streamTimer
	recalls  map[hashedName]int64 // physical offset of RocketMQ's latest recall
	finished map[int64]bool
	text     []byte
}

// hashedName is a shorter form of name.
type hashedName [16]byte

type streamTimer struct{ id, origin, body int64 }

// Add takes the next record. The caller chooses its id, and sets waits unless it knows that the record is a finished timer.
func (s *Stream) Add(id int64, r *commitlog.Record, waits bool) {
	t, ok := Parse(r)
	delivered := string(r.Topic) != names.TimerTopic
	if delivered {
		t, ok = Delivered(r)
	}
	if !ok || len(t.Key) == 0 {
		return
	}
	if s.open == nil {
		s.open, s.recalls, s.finished = map[hashedName][]streamTimer{}, map[hashedName]int64{}, map[int64]bool{}
	}
	s.text = append(append(append(binary.BigEndian.AppendUint64(s.text[:0], uint64(OutOf(t.Due))), t.Topic...), 0), t.Key...)
	sum := sha256.Sum256(s.text)
	name := hashedName(sum[:])
	goesByName := delivered || t.endsByName()
	same := slices.DeleteFunc(s.open[name], func(o streamTimer) bool {
		sameBody := t.body == anyBody || t.body == o.body
		byName := goesByName && sameBody
		byOrigin := t.Origin == o.origin // our own roll or recall, which therefore needs no done list
		ends := byName || byOrigin
		if ends {
			s.finished[o.id] = true
		}
		return ends
	})
	switch {
	case delivered:
	case t.Recall && t.endsByName():
		s.recalls[name] = r.PhysicalOffset
	case t.Recall || !waits:
	case t.rolledPast(s.recalls[name]):
		s.finished[id] = true
	default:
		same = append(same, streamTimer{id, t.FirstRecord(r), t.body})
	}
	s.open[name] = same
	if len(same) == 0 {
		delete(s.open, name)
	}
}

// Finished returns the ids of the timers that the records so far have delivered, recalled or rolled.
func (s *Stream) Finished() map[int64]bool { return s.finished }
