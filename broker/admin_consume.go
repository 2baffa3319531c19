package broker

import (
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/keeper"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// subscribes reports whether a group subscribes to a topic. It returns true if the subscriptions are unknown.
func (b *Broker) subscribes(group, topic string) bool {
	b.clients.mu.RLock()
	defer b.clients.mu.RUnlock()
	g := b.clients.consumers[group]
	return g == nil || len(g.subscriptions) == 0 || g.subscriptions[topic] != nil
}

// consumeState is a group's progress in one queue.
type consumeState struct{ end, offset, pulled, consumed int64 }

// consumeStats serves 208.
func (b *Broker) consumeStats(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group, topic := f.Text("consumerGroup"), req.Fields.Get("topic")
	if err := f.Err(); err != nil {
		return nil, err
	}
	topics := []string{topic}
	if list := splitList(req.Fields.Get("topicList")); len(list) > 0 {
		slices.Sort(list)
		topics = slices.Compact(list)
	} else if strings.TrimSpace(topic) == "" {
		topics = b.store.ConsumedTopics(group)
	}
	var queues []queueName
	var states []consumeState
	perSecond := 0.0
	for _, topic := range topics {
		t, ok := b.topics.get(topic)
		if !ok || !b.subscribes(group, topic) {
			continue
		}
		q, s, err := b.consumeStates(ctx, group, topic, t.readQueues)
		if err != nil {
			return nil, err
		}
		queues, states, perSecond = append(queues, q...), append(states, s...), perSecond+b.flows.perSecond(topic, group)
	}
	return withBody(req, b.appendConsumeStats(nil, perSecond, queues, states))
}

// consumeStates returns a group's progress in the first n queues of a topic.
func (b *Broker) consumeStates(ctx context.Context, group, topic string, n int32) (queues []queueName, states []consumeState, err error) {
	for id := range n {
		_, end, err := b.bounds(ctx, topic, id)
		if err != nil {
			return nil, nil, err
		}
		offset, _ := b.store.ConsumerOffset(topic, group, id)
		offset = min(max(offset, keeper.Of(b.store).FloorOf(topic, id)), end) // tools subtract it from the end to get the lag
		q := queueName{topic, id}
		pulled := min(max(b.flows.pullOffset(group, q), offset), end)
		queues, states = append(queues, q), append(states, consumeState{end, offset, pulled, b.storeTime(ctx, q, offset-1)})
	}
	return queues, states, nil
}

func (b *Broker) appendConsumeStats(text []byte, perSecond float64, queues []queueName, states []consumeState) []byte {
	o := fastjson.OpenObject(text)
	o.B = appendDouble(o.Key("consumeTps"), perSecond)
	o.B = appendQueueTable(b, o.Key("offsetTable"), queues, states, func(text []byte, s consumeState) []byte {
		v := fastjson.OpenObject(text)
		v.Int("brokerOffset", s.end)
		v.Int("consumerOffset", s.offset)
		v.Int("lastTimestamp", s.consumed)
		v.Int("pullOffset", s.pulled)
		return v.Close()
	})
	return o.Close()
}

// groupsOfTopic serves 300. It lists the groups that subscribe to a topic or have stored offsets for it.
func (b *Broker) groupsOfTopic(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic := f.Text("topic")
	if err := f.Err(); err != nil {
		return nil, err
	}
	groups := slices.DeleteFunc(b.store.ConsumerGroups(topic), systopic.StoreGroup)
	b.clients.mu.RLock()
	for name, g := range b.clients.consumers {
		if g.subscriptions[topic] != nil {
			groups = append(groups, name)
		}
	}
	b.clients.mu.RUnlock()
	slices.Sort(groups)
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("groupList"), slices.Compact(groups), fastjson.AppendString)
	return withBody(req, o.Close())
}

// consumeTimeSpan serves 303.
func (b *Broker) consumeTimeSpan(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic, group := f.Text("topic"), f.Text("group")
	if err := f.Err(); err != nil {
		return nil, err
	}
	t, ok := b.topics.get(topic)
	if !ok {
		return req.Refuse(remoting.TopicNotExist, "topic[%s] not exist", topic), nil
	}
	var spans [][]byte
	for id := range t.writeQueues {
		q := queueName{topic, id}
		first, end, err := b.bounds(ctx, topic, id)
		if err != nil {
			return nil, err
		}
		offset, _ := b.store.ConsumerOffset(topic, group, id)
		behind := int64(0)
		if stored := b.storeTime(ctx, q, max(offset, first)); stored > 0 {
			behind = max(time.Now().UnixMilli()-stored, 0)
		}
		consumed := b.storeTime(ctx, q, max(offset-1, first))
		o := fastjson.OpenObject(nil)
		o.Int("consumeTimeStamp", consumed)
		o.Int("delayTime", behind)
		o.Int("maxTimeStamp", b.storeTime(ctx, q, end-1))
		o.B = b.appendQueue(o.Key("messageQueue"), q)
		o.Int("minTimeStamp", b.storeTime(ctx, q, first))
		spans = append(spans, o.Close())
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("consumeTimeSpanSet"), spans, func(text, span []byte) []byte { return append(text, span...) })
	return withBody(req, o.Close())
}

// allConsumerOffsets serves 43.
func (b *Broker) allConsumerOffsets(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	var keys []string
	tables := map[string]map[int32]int64{}
	for _, p := range b.store.ConsumerOffsets() {
		key := p.Topic + "@" + p.Group
		if tables[key] == nil {
			tables[key] = map[int32]int64{}
			keys = append(keys, key)
		}
		tables[key][p.QueueID] = p.Offset
	}
	o := fastjson.OpenObject(nil)
	table := fastjson.OpenObject(o.Key("offsetTable"))
	for _, key := range keys {
		table.B = appendIntTable(table.Key(key), tables[key])
	}
	o.B = table.Close()
	return withBody(req, o.Close())
}

// allDelayOffsets serves 45.
func (b *Broker) allDelayOffsets(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	o := fastjson.OpenObject(nil)
	o.B = appendIntTable(o.Key("offsetTable"), b.store.DelayOffsets())
	return withBody(req, o.Close())
}

// topicsOfGroup serves 343.
func (b *Broker) topicsOfGroup(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group := f.Text("group")
	if err := f.Err(); err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.Text("brokerAddr", b.advertisedAddr())
	o.B = fastjson.AppendArray(o.Key("topicList"), b.store.ConsumedTopics(group), fastjson.AppendString)
	return withBody(req, o.Close())
}

// correctionOffsets serves 308. For each queue it returns the lowest valid offset of any group outside filterGroups, or
// MaxInt64 if compareGroup is further behind.
func (b *Broker) correctionOffsets(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic, compare, ignored := f.Text("topic"), f.Text("compareGroup"), splitList(req.Fields.Get("filterGroups"))
	if err := f.Err(); err != nil {
		return nil, err
	}
	lowest := map[int32]int64{}
	for _, group := range b.store.ConsumerGroups(topic) {
		if slices.Contains(ignored, group) {
			continue
		}
		for id, offset := range b.store.GroupOffsets(topic, group) {
			first, _, err := b.bounds(ctx, topic, id)
			if err != nil {
				return nil, err
			}
			if low, ok := lowest[id]; (offset >= first || b.isCompacted(topic)) && (!ok || offset < low) {
				lowest[id] = offset
			}
		}
	}
	for id, low := range lowest {
		if offset, ok := b.store.ConsumerOffset(topic, compare, id); ok && offset < low {
			lowest[id] = math.MaxInt64
		}
	}
	o := fastjson.OpenObject(nil)
	o.B = appendIntTable(o.Key("correctionOffsets"), lowest)
	return withBody(req, o.Close())
}
