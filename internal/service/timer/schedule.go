package timer

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// MaxDelay is ten years with their leap days and a day for time zones, in ms.
const MaxDelay int64 = (10*365 + 4) * 24 * 60 * 60 * 1000

// growth is the most bytes that delivery adds to a record.
const growth = change.MaxGrowth

// Wish is when a message wants to be delivered. The zero value means at once.
type Wish struct {
	Due      int64 // ms
	Property string
}

// WishOf reads the timer properties. The first one in RocketMQ's order counts, but a delay counts only once: not in a message
// that has served it. A recall always goes to the timer topic, even if it is late or the clock has gone back.
func WishOf(p message.Properties, now int64) (Wish, error) {
	for _, name := range [...]string{message.PropertyTimerDelaySeconds, message.PropertyTimerDelayMillis, message.PropertyTimerDeliverMillis} {
		text, ok := p.Get(name)
		if !ok {
			continue
		}
		due, err := strconv.ParseInt(text, 10, 64)
		delay := min(max(due, 0), MaxDelay+1)
		switch {
		case err != nil:
			return Wish{}, &commitlog.LimitError{What: "property " + name, Text: fmt.Sprintf("%.40q is not a number", text)}
		case name == message.PropertyTimerDeliverMillis:
		case wasServed(p, name, now):
			continue
		case name == message.PropertyTimerDelaySeconds:
			due = now + 1000*delay
		default:
			due = now + delay
		}
		tooFar := due > now+MaxDelay && !isRecall(p)
		if tooFar || due > timerindex.MaxDue {
			return Wish{}, &commitlog.LimitError{What: "property " + name, Text: text + " is more than ten years ahead; check its unit"}
		}
		if due <= now && !isRecall(p) {
			break
		}
		return Wish{max(due, 1), name}, nil
	}
	return Wish{}, nil
}

func isRecall(p message.Properties) bool {
	_, ok := p.Get(timerindex.PropertyRecall)
	return ok
}

// Scheduled is a message for the timer topic, in borrowed memory.
type Scheduled struct {
	message.Message
	given, built properties
}

var scheduled = sync.Pool{New: func() any { return new(Scheduled) }}

// Release gives the memory back.
func (w *Scheduled) Release() {
	w.Body = nil
	scheduled.Put(w)
}

// Schedule returns the message that waits for m in the timer topic. The caller releases it.
func (s *Service) Schedule(m *message.Message, wish Wish) (*Scheduled, error) {
	w := scheduled.Get().(*Scheduled)
	stale := []string{
		message.PropertyTimerDelayMillis, message.PropertyTimerDelaySeconds,
		message.PropertyRealTopic, message.PropertyRealQueueID, timerindex.PropertyOut, timerindex.PropertyRolls,
	}
	switch wish.Property { // the served delays before it would outrank it
	case message.PropertyTimerDelaySeconds:
		stale = stale[2:]
	case message.PropertyTimerDelayMillis:
		stale = stale[1:]
	}
	e, p := s.store.Encoder(), &w.built
	w.given = append(w.given[:0], m.Properties...)
	p.copyOf(w.given, stale...)
	if _, ok := m.Properties.Get(message.PropertyUniqueKey); !ok {
		s.addKey(p)
	}
	p.addNumbers(timerindex.PropertyOut, timerindex.OutOf(wish.Due))
	p.add(message.PropertyRealTopic, m.Topic)
	p.addNumbers(message.PropertyRealQueueID, int64(m.QueueID))
	w.Message = *e.WithoutTransaction(m)
	w.Properties = p.list(e.Dialect)
	if limit := math.MaxInt16 - growth; len(*p) > limit {
		return nil, &commitlog.LimitError{What: "properties of a timed message", Size: int64(len(*p)), Limit: int64(limit)}
	}
	if err := e.CheckDeliverable(&w.Message, growth); err != nil {
		return nil, err
	}
	w.Topic, w.QueueID = names.TimerTopic, 0
	return w, nil
}

// Committed returns the message that waits for a committed one, or m itself if it has no valid time ahead. The store refuses a
// time in a transaction, but RocketMQ may have accepted one.
func (s *Service) Committed(m message.Message) (message.Message, error) {
	wish, _ := WishOf(m.Properties, s.store.Now())
	if wish.Due == 0 {
		return m, nil
	}
	waiting, err := s.Schedule(&m, wish)
	if err != nil {
		return m, err
	}
	defer waiting.Release()
	m = waiting.Message
	m.Properties = message.Properties(strings.Clone(string(m.Properties)))
	return m, nil
}

// addKey adds a unique key of 32 hex digits. Without one, nobody could match the copy that RocketMQ rolls with its original.
func (s *Service) addKey(p *properties) {
	const digits = "0123456789ABCDEF"
	var key [16]byte
	var text [2 * len(key)]byte
	binary.BigEndian.PutUint64(key[copy(key[:], s.keyPrefix[:]):], s.keys.Add(1))
	for i, b := range key {
		text[2*i], text[2*i+1] = digits[b>>4], digits[b&15]
	}
	p.add(message.PropertyUniqueKey, borrow(text[:]))
}
