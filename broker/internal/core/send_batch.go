package core

import (
	"context"
	"strings"
	"unsafe"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// unpacked holds the messages of a batch. It is reused, so that a message costs no allocation; see BenchmarkFlood.
type unpacked struct {
	messages   []message.Message
	pointers   []*message.Message
	results    []rocketstore.PutResult
	properties []byte // the properties of all messages point into it
	spread     spread
}

// maxKeptBatch is the largest number of messages whose memory is reused.
const maxKeptBatch = 8192

// sendBatch stores a batch: all or none, unless it is spread.
func (c *Sends) sendBatch(ctx context.Context, s *SendRequest, common *message.Message) (Sent, error) {
	if origin.OfGroup(s.Topic) {
		return Sent{}, refusal.IllegalMessage.Errorf("batch request does not support retry group %s", s.Topic)
	}
	key, named := s.Properties.Get(message.PropertyUniqueKey)
	shared, err := c.stamp.applyToBatch(s.Properties, !c.settings().NoTrace)
	if err != nil {
		return Sent{}, refusal.IllegalMessage.Errorf("%v", err)
	}
	if delay, _ := shared.Get(message.PropertyDelay); delay != "" && delay != "0" {
		return Sent{}, refusal.IllegalMessage.Errorf("a batch cannot be delayed: %s %s", message.PropertyDelay, delay)
	}
	u, ok := c.batches.Get().(*unpacked)
	if !ok {
		u = new(unpacked)
	}
	defer c.release(u)
	if err := c.unpack(u, common, shared, named || c.dialect.NamesRegion); err != nil {
		return Sent{}, err
	}
	if s.Spread {
		return c.putSpread(ctx, s, u)
	}
	if common.QueueID, err = c.queueOfBatch(s, u); err != nil {
		return Sent{}, err
	}
	for i := range u.messages {
		m := &u.messages[i]
		if err := c.checkKey(m); err != nil { // RocketMQ accepts it, and never serves it
			return Sent{}, err
		}
		if m.Properties, err = c.placeLight(s, m.Properties); err != nil {
			return Sent{}, err
		}
		m.QueueID, u.pointers = common.QueueID, append(u.pointers, m)
		if err := c.checkPriority(s, m); err != nil {
			return Sent{}, err
		}
	}
	err = c.parts().PutRun(ctx, u.pointers, s.manner, func(res change.Result) {
		u.results = append(u.results, rocketstore.PutResult(res))
	})
	durability, err := outcome(err, c.lacksSlave(u.pointers[0]))
	if err != nil {
		return Sent{}, err
	}
	ids, records := joinIDs(u.results)
	c.traffic.CountSent(common.Topic, int64(len(u.results)), len(s.Body), records)
	return Sent{Durability: durability, IDs: ids, UniqueKey: key, QueueID: common.QueueID, QueueOffset: u.results[0].QueueOffset}, nil
}

// queueOfBatch returns the queue for the first priority in a batch, or else the named one.
func (c *Sends) queueOfBatch(s *SendRequest, u *unpacked) (int32, error) {
	for i := range u.messages {
		if m := &u.messages[i]; m.Priority() >= 0 {
			return c.queueByPriority(s, m.Properties, s.QueueID)
		}
	}
	return s.QueueID, nil
}

// unpack makes a message of each item in the body of common. The shared properties follow each message's own.
// With needsKeys, a message without a unique key gets one.
func (c *Sends) unpack(u *unpacked, common *message.Message, shared message.Properties, needsKeys bool) error {
	for item, err := range batchbody.Scan(common.Body) {
		if err != nil {
			return refusal.IllegalMessage.Errorf("%v", err)
		}
		sent, added := borrow(item.Properties), shared
		if own := change.WithoutInheritedWait(sent); len(own) < len(sent) { // Java gives the batch the WAIT of its messages
			sent, added = own, shared.Delete(message.PropertyWait)
		}
		from, given := len(u.properties), reserved.Client.Keep(sent)
		u.properties = append(u.properties, given...)
		if n := len(given); n > 0 && given[n-1] != '\x02' {
			u.properties = append(u.properties, '\x02')
		}
		if needsKeys && message.Lookup(item.Properties, message.PropertyUniqueKey) == nil {
			u.properties = append(u.properties, message.PropertyUniqueKey+"\x01"+c.stamp.ids.Next()+"\x02"...)
		}
		u.properties = append(u.properties, added...)
		u.messages = append(u.messages, *common)
		m, own := &u.messages[len(u.messages)-1], u.properties[from:]
		m.QueueID, m.Flag, m.Body, m.Properties = item.QueueID, item.Flag, item.Body, borrow(own)
	}
	return nil
}

// borrow returns properties that are valid for as long as b is unchanged.
func borrow(b []byte) message.Properties {
	return message.Properties(unsafe.String(unsafe.SliceData(b), len(b)))
}

// release takes back a batch that the store has encoded or refused.
func (c *Sends) release(u *unpacked) {
	if len(u.messages) <= maxKeptBatch && len(u.properties) <= maxKeptBatch<<8 {
		clear(u.messages)
		u.messages, u.pointers, u.results, u.properties = u.messages[:0], u.pointers[:0], u.results[:0], u.properties[:0]
		c.batches.Put(u)
	}
}

// joinIDs returns the offset ids of a batch, separated by commas, and the size of its records.
func joinIDs(results []rocketstore.PutResult) (ids string, size int64) {
	const offsetDigits, digits = 16, "0123456789ABCDEF"
	first := results[0].MessageID()
	id := []byte(first + ",") // the ids differ only in their last digits
	var all strings.Builder
	all.Grow(len(results) * len(id))
	for i := range results {
		for n := range offsetDigits {
			id[len(first)-1-n] = digits[results[i].PhysicalOffset>>(4*n)&15]
		}
		all.Write(id)
		size += int64(results[i].Size)
	}
	return strings.TrimSuffix(all.String(), ","), size
}
