package broker

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/compactor"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// A record from a compaction log or from tiered storage has its position there as physical offset. Another message may lie at that
// number in the commit log, in another queue, or in the same queue after a round.

var errUnidentified = errors.New("its offset may be a position in a compaction log or in tiered storage, and its id names no single message")

// isArchived reports whether the records of a topic may carry such positions.
func (b *Broker) isArchived(topic string) bool { return b.tiered[topic] || b.isCompacted(topic) }

// archivesOf returns the archived topics from which a group may have a message. Old clients do not name the topic.
func (b *Broker) archivesOf(group, topic string) []string {
	retry := systopic.RetryPrefix + group
	if topic != "" {
		return slices.DeleteFunc([]string{topic, retry}, func(name string) bool { return !b.isArchived(name) })
	}
	return slices.DeleteFunc(slices.AppendSeq(compactor.Of(b.store).Topics(), maps.Keys(b.tiered)), func(name string) bool {
		s, _, _ := b.clients.subscription(group, name)
		return s == nil && b.flows.ofGroup(name, group) == nil && len(b.store.GroupOffsets(name, group)) == 0
	})
}

// belongsTo reports whether a client may know a message under the name of a topic.
func belongsTo(m *message.Message, topic string) bool {
	return topic == "" || topic == m.Topic || topic == sentTo(m.Topic, m.Properties)
}

// uniqueKey returns the id in the request, unless the client has derived it from the offset.
func (s *sentBack) uniqueKey() string {
	if _, offset, err := message.ParseOffsetID(s.id); err == nil && offset == s.offset {
		return ""
	}
	return s.id
}

// fits reports whether the request may mean a message.
func (s *sentBack) fits(m *message.Message) bool {
	key := s.uniqueKey()
	return belongsTo(m, s.topic) && (key == "" || key == m.Property(message.PropertyUniqueKey))
}

// identify returns the one message that a request can mean, from the commit log or the archives of some topics.
func (b *Broker) identify(ctx context.Context, s *sentBack, topics []string) (*message.Message, error) {
	key := s.uniqueKey()
	if key == "" && slices.ContainsFunc(topics, b.isCompacted) {
		return nil, errUnidentified
	}
	type place struct {
		queue  queueName
		offset int64
	}
	found := map[place]*message.Message{}
	add := func(r *commitlog.Record) {
		if m := r.Message(); s.fits(m) && consumable(m) {
			found[place{queueName{m.Topic, m.QueueID}, r.QueueOffset}] = m
		}
	}
	raw, _ := b.store.RawAt(s.offset) // usually no record starts there
	if r, err := commitlog.Decode(raw); err == nil {
		add(&r)
	}
	if len(found) == 0 || key == "" {
		for _, topic := range topics {
			t, _ := b.topics.get(topic)
			for id := range t.readQueues {
				if err := b.visitPosition(ctx, queueName{topic, id}, s.offset, add); err != nil && key == "" {
					return nil, errors.Join(errUnidentified, err)
				}
			}
		}
	}
	if len(found) == 0 && key != "" { // a round has moved or dropped it
		for _, topic := range topics {
			for r, err := range b.store.Query(ctx, rocketstore.QueryRequest{Topic: topic, Key: key, Max: maxUniqueHits}) {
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
func (b *Broker) visitPosition(ctx context.Context, q queueName, position int64, visit func(*commitlog.Record)) error {
	from, to, err := b.bounds(ctx, q.topic, q.id)
	if b.isCompacted(q.topic) {
		to = compactor.Of(b.store).Copied(q.topic, q.id)
	}
	for from < to && err == nil {
		var res rocketstore.GetResult
		middle := from + (to-from)/2
		res, err = b.store.Get(ctx, rocketstore.GetRequest{Topic: q.topic, QueueID: q.id, Offset: middle, Max: 1})
		switch {
		case len(res.Records) == 0 || res.Records[0].PhysicalOffset > position:
			to = middle
		case res.Records[0].PhysicalOffset < position:
			from = res.Next
		default:
			visit(&res.Records[0])
			from = to
		}
		res.Release()
	}
	return err
}

// ignoresRefusal reports whether a request may come from Apache's Go client up to 2.1.2, which takes any response to 36 for a
// success. It keeps the message only after a timeout.
func ignoresRefusal(req *remoting.Command) bool {
	const goClientVersion = 317
	return req.Language == remoting.Go && req.Version == goClientVersion
}

// rawOf returns the record at a physical offset, unless the request names an archived topic and the record is of another.
func (b *Broker) rawOf(req *remoting.Command, offset int64) ([]byte, error) {
	raw, err := b.store.RawAt(offset)
	if topic := req.Fields.Get("topic"); err == nil && b.isArchived(topic) {
		if r, err := commitlog.Decode(raw); err != nil || !belongsTo(r.Message(), topic) {
			return nil, rocketstore.ErrNotFound
		}
	}
	return raw, err
}
