package simulation

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

const producerGroup = "payments"

// kind is what a message asks of the store.
type kind int

const (
	plain kind = iota
	delayed
	prepared
	timed
	recall
)

// sent is a message that was given to the store. Its Flag is its number, which every copy keeps.
type sent struct {
	*message.Message
	kind    kind
	level   int
	batch   *batch // or nil
	headers map[string]string
	naming  *naming // nil unless it was given to a work queue

	due, delay int64 // of a timer, ms; delay is 0 if the message names a time
	target     *sent // of a recall, or nil

	ofBroker bool // it was put as a broker does, which learns the queue offset of a waiting record
	tight    bool // it is near a limit, so the store may refuse it
	forged   bool // its body holds a record that fits its place in the log
	refused  bool // as illegal or for lack of room, so it must not appear
	erased   bool
	waited   bool // its put waited for a sync
	ended    bool // its producer has asked for the end of its transaction, or of its timer
	excused  bool // damage or force has taken a record of it, or a cut has said that it is lost
	undone   bool // damage has taken the list that calls this timer finished
}

// commits reports whether the producer commits the transaction with this message.
func commits(number int32) bool { return number%3 != 0 }

var rareTopic = message.EscapeName("rare.eu")

var queues = []queue{{"Orders", 0}, {"Orders", 0}, {"Orders", 0}, {"Orders", 1}, {rareTopic, 2}, {"%DLQ%" + strings.Repeat("x", 90), 0}}

var distinctQueues = slices.Compact(slices.Concat(queues, keyedQueues))

func (w *world) newMessage(k kind, q queue) *sent {
	m := &sent{Message: &message.Message{Topic: q.topic, QueueID: q.id, Flag: int32(len(w.model.sent) + 1)}, kind: k}
	w.model.sent[m.Flag] = m
	w.write.add(m)
	return m
}

// drawMessage returns a new message that is legal, but unkind to the store.
func (w *world) drawMessage(k kind) *sent { return w.drawMessageTo(k, w.drawQueue()) }

func (w *world) drawMessageTo(k kind, q queue) *sent {
	if k == prepared && strings.HasPrefix(q.topic, names.DeadLetterPrefix) { // dead letters begin no transactions
		q.topic = q.topic[1:]
	}
	m := w.newMessage(k, q)
	m.Body = []byte(w.drawText(pick(w, 0, 20, 300, 1500), func(s string) string { return s }))
	m.set(message.PropertyTags, pick(w, "a", "b"))
	if q.topic == keyedTopic {
		w.drawKey(m)
	} else if w.oneIn(2) {
		m.set(message.PropertyKeys, fmt.Sprint("all key", m.Flag%4))
	}
	if w.oneIn(2) {
		m.set(message.PropertyUniqueKey, fmt.Sprint("U", m.Flag))
	}
	if w.oneIn(5) {
		m.set(message.PropertyWait, "false")
		if isSentOn := m.Flag%2 == 0 && m.Topic == rareTopic; isSentOn {
			m.set(message.PropertyRetryTopic, m.Topic)
		}
	}
	if w.oneIn(5) {
		name := pick(w, message.PropertyDelay, message.PropertyKeys, message.PropertyRealTopic, message.PropertyTimerDelayMillis, "", "\x01")
		m.headers = map[string]string{name: pick(w, "", "1", "all", "\x00\x01\x02\xff")}
		m.SetHeader(name, []byte(m.headers[name]))
	}
	if m.Flag%11 == 0 { // it must hide nothing
		m.set(message.PropertyMultiDispatch, "Orders,"+keyedTopic)
		m.set(message.PropertyMultiQueueOffset, fmt.Sprint(len(w.model.queued()[queues[0]]), ",", m.Flag%5))
	}
	w.addLightQueues(m)
	w.addOrderKey(m)
	switch k {
	case delayed:
		m.level = 1 + w.rng.IntN(len(shortestDelays))
		m.set(message.PropertyDelay, strconv.Itoa(m.level))
	case timed:
		w.drawTime(m)
	case prepared:
		m.set(message.PropertyTransactionPrepared, "true")
		m.set(message.PropertyProducerGroup, producerGroup)
	}
	if w.oneIn(3) {
		m.set("blob", w.drawText(pick(w, 2, 600, 1400), strings.NewReplacer("\x01", "", "\x02", "").Replace)+pick(w, "\x00", "v"))
	}
	if w.oneIn(3) {
		m.Properties = m.Properties[:len(m.Properties)-1] // as 4.9 ends them
	}
	w.stretch(m)
	return m
}

func (m *sent) set(name, value string) { m.Properties = must(m.Properties.Set(name, value)) }

// stretch sometimes brings a message near a limit, or hides a record in it.
func (w *world) stretch(m *sent) {
	size := int64(commitlog.MinRecordSize + len(m.Topic) + len(m.Properties))
	room := int64(200)
	if m.kind == timed {
		room = timerRoom
	}
	switch n := w.rng.IntN(40); {
	case n == 0:
		m.Body, m.tight = make([]byte, w.shape.SegmentSize-size-w.rng.Int64N(room)), true
	case n < 8 && w.shape.SegmentSize > math.MaxInt16:
		m.set("long", strings.Repeat("v", math.MaxInt16-len(m.Properties)-w.rng.IntN(int(room*3/5))))
		m.tight = true
	case n == 1:
		_, end := w.store.Bounds()
		const bodyAt = 88
		m.Body, m.forged = w.forgeRecord(end+bodyAt), true
	}
	m.tight = m.tight || w.leavesNoRoom(m)
	m.tight = m.tight || w.opts.MaxMessageSize > 0 && size+int64(len(m.Body))+24 > int64(w.opts.MaxMessageSize)
}

// leavesNoRoom reports whether a message may be too large for its light queues, or for the delivery of its timer.
func (w *world) leavesNoRoom(m *sent) bool {
	return w.leavesNoRoomForLight(m) ||
		m.kind == timed && int64(commitlog.MinRecordSize+2*len(m.Topic)+len(m.Properties)+len(m.Body)+timerRoom) > w.shape.SegmentSize
}

// drawText returns up to that many bytes of pieces that resemble the log's own.
func (w *world) drawText(most int, clean func(string) string) string {
	var b []byte
	for n := w.rng.IntN(most + 1); len(b) < n; {
		switch w.rng.IntN(6) {
		case 0:
			b = append(b, make([]byte, w.rng.IntN(2*most))...)
		case 1:
			b = binary.BigEndian.AppendUint32(b, pick(w, commitlog.MagicV1, commitlog.MagicV2, commitlog.MagicBlank))
		case 2:
			b = commitlog.AppendBlank(b, w.rng.IntN(4096))
		case 3:
			b = append(b, w.forgeRecord(math.MaxInt64)...)
		default:
			b = append(b, strings.Repeat(string(rune('a'+w.rng.IntN(26))), w.rng.IntN(most))...)
		}
	}
	return clean(string(b[:min(len(b), most)]))
}

// forgeRecord returns a whole record that nobody has put.
func (w *world) forgeRecord(at int64) []byte {
	body := []byte("forged")
	r := commitlog.Record{
		Magic: commitlog.MagicV1, BodyCRC: message.CRC(body), Flag: -1, QueueOffset: 1000, PhysicalOffset: at, StoreTimestamp: w.now() + 1000,
		Body: body, Topic: []byte("Orders"),
	}
	return r.AppendTo(nil)
}

func (m *sent) String() string {
	return fmt.Sprintf("#%d to %.8s/%d, body %d, properties %d with %d zeros", m.Flag, m.Topic, m.QueueID, len(m.Body), len(m.Properties),
		strings.Count(string(m.Properties), "\x00"))
}
