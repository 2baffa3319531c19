package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// wanted is a record that an operation should append.
type wanted struct {
	topic    string
	queue    int32
	body     string
	props    map[string]string
	tx       message.SysFlag
	prepared int64 // PreparedTransactionOffset
	loose    bool  // for a record that the store generates, compare only the topic
}

// fits returns an error if a record is not the wanted record.
func (w *wanted) fits(r *commitlog.Record) error {
	switch {
	case string(r.Topic) != w.topic:
		return fmt.Errorf("topic %s, want %s", r.Topic, w.topic)
	case w.loose:
		return nil
	case r.QueueID != w.queue:
		return fmt.Errorf("queue %d, want %d", r.QueueID, w.queue)
	case string(r.Body) != w.body:
		return fmt.Errorf("body %.40q, want %.40q", r.Body, w.body)
	case r.SysFlag.Transaction() != w.tx:
		return fmt.Errorf("flags %x, want transaction %x", r.SysFlag, w.tx)
	case r.PreparedTransactionOffset != w.prepared:
		return fmt.Errorf("prepared offset %d, want %d", r.PreparedTransactionOffset, w.prepared)
	case !maps.Equal(message.Properties(r.Properties).Map(), w.props):
		return fmt.Errorf("properties %q, want %v", r.Properties, w.props)
	}
	return nil
}

// model is the expected content of the log, built from the store's requests and results.
type model struct {
	dialect *dialect.Dialect
	table   bool // the engine is the state table
	noIndex bool
	records []commitlog.Record
	doing   []wanted // put but not yet seen in the log, in order; the last may be missing
	durable int      // how many of records and doing were acknowledged as durable
	time    bool     // time is passing, so deliveries of delayed messages may follow
	// given holds, per queue, the end of the offsets that lost messages may have had. They are never reused, so they may be
	// missing.
	given map[queueKey]int64
}

// keep copies a record out of the log.
func keep(r *commitlog.Record) commitlog.Record {
	c := *r
	c.Body, c.Topic, c.Properties = bytes.Clone(r.Body), bytes.Clone(r.Topic), bytes.Clone(r.Properties)
	return c
}

// end is where the records end, blanks not counted.
func (m *model) end() int64 {
	if len(m.records) == 0 {
		return 0
	}
	last := m.records[len(m.records)-1]
	return last.PhysicalOffset + int64(last.Size)
}

// all returns the number of records once every pending put has arrived.
func (m *model) all() int { return len(m.records) + len(m.doing) }

// grow adds the records that the running store has appended.
func (m *model) grow(more []commitlog.Record) error {
	log := append(slices.Clip(m.records), more...)
	seen, err := m.added(log)
	m.records, m.doing = log, m.doing[seen:]
	return err
}

// adopt checks a recovered log and makes it the model. The log must start with everything acknowledged, and hold only
// whole records that were put, in order.
func (m *model) adopt(log []commitlog.Record) error {
	for i := range min(len(log), len(m.records)) {
		if !reflect.DeepEqual(log[i], m.records[i]) {
			return fmt.Errorf("record %d of the log is %+v, was put as %+v", i, log[i], m.records[i])
		}
	}
	if _, err := m.added(log); err != nil {
		return err
	}
	if len(log) < m.durable {
		return fmt.Errorf("acknowledged records lost: %d kept, %d were durable", len(log), m.durable)
	}
	m.given = m.givenOut()
	m.records, m.doing, m.durable, m.time = log, nil, len(log), false
	return nil
}

// givenOut returns, per queue, the end of the offsets that may have been assigned, including those of lost messages.
func (m *model) givenOut() map[queueKey]int64 {
	given := maps.Clone(m.given)
	if given == nil {
		given = make(map[queueKey]int64)
	}
	for k, records := range m.queues() {
		given[k] = max(given[k], nextOf(records))
	}
	waiting := int64(0)
	for _, w := range m.doing {
		given[queueKey{w.topic, w.queue}]++
		if w.topic == names.ScheduleTopic {
			waiting++
		}
	}
	for i := range m.records {
		if string(m.records[i].Topic) == names.ScheduleTopic {
			waiting++
		}
	}
	for k := range given { // any of them may have been delivered since
		given[k] += waiting
	}
	return given
}

// inOrder checks that queue offsets ascend, with gaps only for lost messages.
func (m *model) inOrder(k queueKey, records []*commitlog.Record) error {
	for i, r := range records {
		if next := nextOf(records[:i]); r.QueueOffset != next && (r.QueueOffset < next || r.QueueOffset > m.given[k] || names.ReadByStore(k.topic)) {
			return fmt.Errorf("queue %v: queue offset %d at %d, want %d", k, r.QueueOffset, r.PhysicalOffset, next)
		}
	}
	return nil
}

// nextOf returns the queue offset after a queue's last record.
func nextOf(records []*commitlog.Record) int64 {
	if len(records) == 0 {
		return 0
	}
	return records[len(records)-1].QueueOffset + 1
}

// added checks the records that are new to the model, and returns how many pending puts it found.
func (m *model) added(log []commitlog.Record) (seen int, err error) {
	for i := len(m.records); i < len(log); i++ {
		err := errors.New("nobody put it")
		if seen < len(m.doing) {
			err = m.doing[seen].fits(&log[i])
		}
		switch {
		case err == nil:
			seen++
		case m.time && delivered(log, &log[i]) == nil:
		default:
			return seen, fmt.Errorf("record %d of the log, %s at %d: %w", i, log[i].Topic, log[i].PhysicalOffset, err)
		}
	}
	return seen, nil
}

// delivered reports whether r is the delivery of a message that waits in the log.
func delivered(log []commitlog.Record, r *commitlog.Record) error {
	for i := range log {
		if waits, ok := deliveryOf(&log[i]); ok && waits.fits(r) == nil {
			return nil
		}
	}
	return fmt.Errorf("it is no delivery of a delayed message: %s %.40q", r.Topic, r.Body)
}

// deliveryOf returns the record that delivers a waiting message.
func deliveryOf(r *commitlog.Record) (wanted, bool) {
	if string(r.Topic) != names.ScheduleTopic {
		return wanted{}, false
	}
	p := message.Properties(r.Properties).Map()
	id, _ := strconv.Atoi(p[message.PropertyRealQueueID])
	return wanted{topic: p[message.PropertyRealTopic], queue: int32(id), body: string(r.Body), props: p}, true
}

// queueKey names a queue.
type queueKey struct {
	topic string
	id    int32
}

// queues returns the records of each queue in order.
func (m *model) queues() map[queueKey][]*commitlog.Record {
	queues := make(map[queueKey][]*commitlog.Record)
	for i := range m.records {
		if r := &m.records[i]; r.SysFlag.Queued() {
			k := queueKey{string(r.Topic), r.QueueID}
			queues[k] = append(queues[k], r)
		}
	}
	return queues
}

// keys returns the physical offsets of the records that have a key, newest first, by topic and key.
func (m *model) keys() map[[2]string][]int64 {
	keys := make(map[[2]string][]int64)
	for i := range slices.Backward(m.records) {
		r := &m.records[i]
		if f := r.SysFlag.Transaction(); f == message.FlagRollback || f == message.FlagCommit && !m.dialect.IndexesCommits {
			continue
		}
		p := message.Properties(r.Properties)
		words := map[string]bool{}
		if v, ok := p.Get(message.PropertyKeys); ok {
			for w := range message.Keys(v) {
				words[w] = true
			}
		}
		if v, ok := p.Get(message.PropertyUniqueKey); ok && m.dialect.IndexesUniqueKey {
			words[v] = true
		}
		for w := range words {
			k := [2]string{string(r.Topic), w}
			keys[k] = append(keys[k], r.PhysicalOffset)
		}
	}
	return keys
}

// transaction holds the number and physical offset of an open transaction.
type transaction struct {
	Number, PhysicalOffset int64
}

// open returns the log's open transactions, oldest first, and the next number.
func (m *model) open() (open []transaction, next int64) {
	// A commit counts even if a crash has taken the op message after it.
	endedAt, listed := map[int64]bool{}, map[int64]bool{} // by physical offset; by number in the half topic
	for i := range m.records {
		r := &m.records[i]
		tx := r.SysFlag.Transaction()
		switch {
		case tx == message.FlagCommit, m.table && tx == message.FlagRollback:
			endedAt[r.PreparedTransactionOffset] = true
		case !m.table && string(r.Topic) == names.OpTopic:
			for word := range bytes.SplitSeq(r.Body, []byte{','}) {
				if n, err := strconv.ParseInt(string(word), 10, 64); err == nil {
					listed[n] = true
				}
			}
		}
	}
	for i := range m.records {
		r := &m.records[i]
		if !m.begins(r) {
			continue
		}
		next = max(next, r.QueueOffset+1)
		if !endedAt[r.PhysicalOffset] && !listed[r.QueueOffset] {
			open = append(open, transaction{r.QueueOffset, r.PhysicalOffset})
		}
	}
	return open, next
}

// begins reports whether a record is a prepared or half message.
func (m *model) begins(r *commitlog.Record) bool {
	if m.table {
		return r.SysFlag.Transaction() == message.FlagPrepared
	}
	return string(r.Topic) == names.HalfTopic
}
