package transfer

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/tool/resend"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// Route chooses the queue for a stored message.
type Route struct {
	Broker   string // the broker's name; "" means the first one that has the queue
	AnyQueue bool   // use another queue if the topic lacks the wanted one
}

// Select selects the queue whose id is arg, on the named broker or on the first broker that has it.
func (r Route) Select(queues []producer.Queue, m *message.Message, arg any) (producer.Queue, error) {
	var brokers []producer.Queue
	for _, q := range queues {
		if r.Broker != "" && q.BrokerName != r.Broker {
			continue
		}
		if q.QueueID == arg.(int32) {
			return q, nil
		}
		brokers = append(brokers, q)
	}
	switch {
	case len(brokers) == 0:
		return producer.Queue{}, fmt.Errorf("topic %s has no writable queue on broker %s", m.Topic, cmp.Or(r.Broker, "(any)"))
	case r.AnyQueue:
		return brokers[int(max(arg.(int32), 0))%len(brokers)], nil
	}
	return producer.Queue{}, fmt.Errorf("topic %s has no queue %d, only %d queues: add queues to the topic, or use --any-queue", m.Topic, arg, len(brokers))
}

// The reasons for skipping a record. They are keys in the JSON output.
const (
	ofSystem   = "a topic of the broker's own"
	ofCatalog  = "trims or deleted topics, which only import DIR keeps"
	ofValues   = "values, which only import DIR keeps"
	ofTimer    = "waiting timers, which RocketMQ 3 and 4 would deliver at once"
	ofUnknown  = "timers or delayed messages that may wait, but lack their topic or, with --stream, their state"
	ofPrepared = "a transaction that is not committed"
	ofReply    = "replies"
	ofBatch    = "batches of 5.x"
)

// MessageOf returns the message, without its body, and the queue for a record. A non-empty why is the reason to skip it.
// A timer or a delayed message that still waits gets its real topic, and loses its wait.
func MessageOf(r *Record) (m *message.Message, queue int32, why string) {
	m = &message.Message{Topic: string(r.Topic), Flag: r.Flag, BornTimestamp: r.BornTimestamp, Properties: message.Properties(r.Properties)}
	queue = r.QueueID
	if m.Topic == names.ScheduleTopic && r.timer != TimerFinished {
		id, err := strconv.ParseInt(m.Property(message.PropertyRealQueueID), 10, 32)
		m.Topic, queue = m.Property(message.PropertyRealTopic), int32(id)
		if m.Topic == "" || err != nil {
			return m, queue, ofUnknown
		}
	}
	if timer, waits := r.WaitingTimer(); waits && len(timer.Topic) > 0 {
		m.Topic, queue = string(timer.Topic), timer.QueueID
	}
	switch {
	case m.Topic == names.TimerTopic && r.timer == "":
		return m, queue, ofUnknown
	case m.Topic == names.CatalogTopic && hasValues(&r.Record):
		return m, queue, ofValues
	case m.Topic == names.CatalogTopic:
		return m, queue, ofCatalog
	case names.BrokerOnly(m.Topic), m.Topic == names.AutoCreateTopic, strings.HasPrefix(m.Topic, names.SystemPrefix):
		return m, queue, ofSystem
	case !r.SysFlag.Queued():
		return m, queue, ofPrepared
	case m.Property(property.MessageType) == "reply":
		return m, queue, ofReply
	case r.stillPacked:
		return m, queue, ofBatch
	}
	m.Properties = resend.WithoutWaits(m.Properties).Delete(reserved.Original)          // the brokers give that place to another job
	set := func(name, value string) { m.Properties, _ = m.Properties.Set(name, value) } // these values hold no separators
	if m.Property(message.PropertyUniqueKey) == "" && !r.Archived() {
		set(message.PropertyUniqueKey, r.ID())
	}
	if strings.HasPrefix(m.Topic, names.RetryPrefix) {
		set(property.ReconsumeTime, strconv.Itoa(int(r.ReconsumeTimes)))
	}
	return m, queue, ""
}

func hasValues(r *commitlog.Record) bool {
	decoded, _ := catalog.Decode(r) // import DIR could not use such a record either
	return slices.ContainsFunc(decoded.Entries, func(e catalog.Entry) bool { return e.Kind == catalog.SetValue })
}
