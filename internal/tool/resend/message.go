package resend

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/message"
)

// WithoutWaits removes the properties that a broker sets itself, or that would make it repeat a delay or a transaction.
func WithoutWaits(p message.Properties) message.Properties {
	return without(reserved.WithoutJob(p),
		message.PropertyDelay, message.PropertyTransactionPrepared, message.PropertyRealTopic, message.PropertyRealQueueID,
		message.PropertyTimerDelayMillis, message.PropertyTimerDelaySeconds, message.PropertyTimerDeliverMillis,
		timerindex.PropertyOut, timerindex.PropertyEnqueued, timerindex.PropertyDequeued, timerindex.PropertyRolls,
		timerindex.PropertyRollLabel, timerindex.PropertyOrigin, timerindex.PropertyServed, message.PropertyCRC32, message.PropertyMultiQueueOffset,
		message.PropertyTransactionCheckTimes, message.PropertyPreparedQueueOffset)
}

// withoutHistory also removes the traces of earlier deliveries. A retry has WAIT=false, which would spare the broker its flush.
func withoutHistory(p message.Properties) message.Properties {
	return without(WithoutWaits(p),
		message.PropertyRetryTopic, property.ReconsumeTime, property.MaxReconsumeTimes, property.OriginMessageID,
		property.ConsumeStartTime, property.MinOffset, property.MaxOffset, message.PropertyWait,
		property.StartDeliverTime, message.PropertyInnerNum, message.PropertyInnerBase,
		reserved.FirstPop, reserved.OriginGroup, reserved.Owner, reserved.Original, reserved.StandIn, reserved.LastError, reserved.Died, reserved.Handle)
}

func without(p message.Properties, names ...string) message.Properties {
	for _, name := range names {
		p = p.Delete(name)
	}
	return p
}

// renew returns a stored message as its producer would send it to the destination.
func (r *run) renew(ctx context.Context, it *pending.Item) (m *message.Message, err error) {
	from := &it.Record
	m = &message.Message{
		Topic: cmp.Or(r.ToTopic, it.Topic), Flag: from.Flag, BornTimestamp: from.BornTimestamp, BornHost: from.BornHost, StoreHost: from.StoreHost,
		Properties: withoutHistory(message.Properties(from.Properties)),
	}
	switch {
	case read.IsPacked(from):
		return nil, errors.New("the batch cannot be unpacked")
	case r.ToTopic == "" && names.OfGroup([]byte(it.Topic)):
		return nil, errors.New("the record does not name its original topic: choose one with --to-topic")
	}
	if m.Body, err = read.PlainBody(&from.Record); err != nil {
		return nil, err
	}
	m.QueueID = r.firstQueue(it)
	group := r.ToGroup
	if group == "" && r.ToTopic == "" { // the other groups may have finished the message
		group = it.Group
	}
	if m.Topic != it.Topic || group != "" {
		m.Properties = m.Properties.Delete(message.PropertyMultiDispatch).Delete(message.PropertyLiteTopic)
	}
	if m.Property(message.PropertyUniqueKey) == "" && !from.InBatch && from.Archive == "" { // lets consumers recognize a repeat
		if err := set(m, message.PropertyUniqueKey, from.ID()); err != nil {
			return nil, err
		}
	}
	if group != "" {
		return m, r.addressToGroup(ctx, m, it, group)
	}
	if t, ok := r.tables.Topics.Table.Get(m.Topic); ok {
		m.QueueID %= max(1, t.ReadQueues)
	}
	return m, nil
}

func set(m *message.Message, name, value string) (err error) {
	m.Properties, err = m.Properties.Set(name, value)
	return err
}

// firstQueue returns the queue of a retry's or dead letter's original, if the log still has that.
func (r *run) firstQueue(it *pending.Item) int32 {
	_, at, err := message.ParseOffsetID(string(message.Lookup(it.Record.Properties, property.OriginMessageID)))
	if err == nil && at >= 0 && at < it.PhysicalOffset {
		if first, ok, _ := r.dir.RecordAt(at, finding.Ignore); ok && string(first.Topic) == it.Topic && first.BodyCRC == it.Record.BodyCRC {
			return first.QueueID
		}
	}
	return it.QueueID
}

func isRetry(topic string) bool { return strings.HasPrefix(topic, names.RetryPrefix) }
