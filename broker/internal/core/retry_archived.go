package core

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

var errUnidentified = errors.New("its offset may be a position in a compaction log or in tiered storage, and its id names no single message")

// archivesOf returns the archived topics from which a group may have a message. Old clients do not name the topic.
func (c *Retries) archivesOf(group, topic string) []string {
	retry := names.RetryPrefix + group
	if topic != "" {
		return slices.DeleteFunc([]string{topic, retry}, func(name string) bool { return !c.isArchived(name) })
	}
	return slices.DeleteFunc(slices.AppendSeq(c.parts().Compactor().Topics(), maps.Keys(c.tiered)), func(name string) bool {
		return !c.reads(group, name)
	})
}

// belongsTo reports whether a client may know a message under the name of a topic.
func belongsTo(m *message.Message, topic string) bool {
	return topic == "" || topic == m.Topic ||
		slices.ContainsFunc(origin.Of(nil, m.Topic, m.Properties), func(o origin.Pair) bool { return o.Topic == topic })
}

// uniqueKey returns the id in the request, unless the client has derived it from the offset.
func (s *RetryRequest) uniqueKey() string {
	if _, offset, err := message.ParseOffsetID(s.ID); err == nil && offset == s.Offset {
		return ""
	}
	return s.ID
}

// fits reports whether the request may mean a message.
func (s *RetryRequest) fits(m *message.Message) bool {
	key := s.uniqueKey()
	return belongsTo(m, s.Topic) && (key == "" || key == m.Property(message.PropertyUniqueKey))
}

// identify returns the one message that a request can mean, from the commit log or the archives of some topics.
func (c *Retries) identify(ctx context.Context, s *RetryRequest, topics []string) (*message.Message, error) {
	key := s.uniqueKey()
	if key == "" && slices.ContainsFunc(topics, c.isCompacted) {
		return nil, errUnidentified
	}
	type place struct {
		queue  names.Queue
		offset int64
	}
	found := map[place]*message.Message{}
	add := func(r *commitlog.Record) {
		if m := r.Message(); s.fits(m) && consumable(m) {
			found[place{names.Queue{Topic: m.Topic, ID: m.QueueID}, r.QueueOffset}] = m
		}
	}
	raw, _ := c.parts().RawAt(s.Offset) // usually no record starts there
	if r, err := commitlog.Decode(raw); err == nil {
		add(&r)
	}
	if len(found) == 0 || key == "" {
		for _, topic := range topics {
			t, _ := c.topics.Get(topic)
			for id := range t.ReadQueues {
				if err := c.visitPosition(ctx, names.Queue{Topic: topic, ID: id}, s.Offset, add); err != nil && key == "" {
					return nil, errors.Join(errUnidentified, err)
				}
			}
		}
	}
	if len(found) == 0 && key != "" { // a round has moved or dropped it
		for _, topic := range topics {
			for r, err := range c.store.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: key, Max: maxUniqueHits}) {
				if err == nil {
					add(&r)
				}
			}
		}
	}
	if len(found) != 1 {
		return nil, errUnidentified
	}
	return slices.Collect(maps.Values(found))[0], nil
}

// visitPosition visits the record that a queue now serves with a physical offset. The positions in an archive rise.
func (c *Retries) visitPosition(ctx context.Context, q names.Queue, position int64, visit func(*commitlog.Record)) error {
	from, to, err := c.bounds(ctx, q.Topic, q.ID)
	if c.isCompacted(q.Topic) {
		to = c.parts().Compactor().Copied(q.Topic, q.ID)
	}
	for from < to && err == nil {
		var res rocketstore.GetResult
		middle := from + (to-from)/2
		res, err = c.get(ctx, rocketstore.GetRequest{Topic: q.Topic, QueueID: q.ID, Offset: middle, Max: 1})
		switch {
		case len(res.Records) == 0 || res.Records[0].PhysicalOffset > position:
			to = middle
		case res.Records[0].PhysicalOffset < position:
			from = res.Next
		default:
			var r commitlog.Record
			if r, err = c.store.Message(ctx, q.Topic, q.ID, res.Offsets[0]); err == nil && r.PhysicalOffset == position {
				visit(&r)
			}
			from = to
		}
		res.Release()
	}
	return err
}
