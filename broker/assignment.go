package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
)

// assignmentRequest is the body of 400 and 401.
type assignmentRequest struct{ topic, group, client, strategy, model, mode string }

func readAssignment(body []byte) (a assignmentRequest, err error) {
	fields := map[string]*string{
		"topic": &a.topic, "consumerGroup": &a.group, "clientId": &a.client, "strategyName": &a.strategy,
		"messageModel": &a.model, "mode": &a.mode,
	}
	r := fastjson.NewReader(string(body))
	r.Object(func(key string) {
		if field := fields[key]; field != nil {
			*field = r.Text()
		}
	})
	return a, r.End()
}

// setRequestMode serves 401. PULL is the only mode, so there is nothing to save.
func (b *Broker) setRequestMode(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	a, err := readAssignment(req.Body)
	if err != nil {
		return nil, err
	}
	if _, ok := b.topics.get(a.topic); !ok {
		return req.Refuse(remoting.TopicNotExist, "topic[%s] not exist", a.topic), nil
	}
	if cmp.Or(a.mode, "PULL") != "PULL" {
		return nil, fmt.Errorf("consume mode %q is not supported: want PULL", a.mode)
	}
	return req.Reply(remoting.Success), nil
}

// queryAssignment serves 400. It computes a consumer's share of a topic's queues on all brokers.
func (b *Broker) queryAssignment(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	a, err := readAssignment(req.Body)
	if err != nil {
		return nil, err
	}
	queues, err := b.readableQueues(ctx, a.topic)
	if err == nil && a.model != "BROADCASTING" {
		queues, err = a.share(queues, b.clients.members(a.group))
	}
	if err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("messageQueueAssignments"), queues, func(text []byte, q brokerQueue) []byte {
		v := fastjson.OpenObject(text)
		v.B = appendBrokerQueue(v.Key("messageQueue"), q)
		v.Text("mode", "PULL")
		return v.Close()
	})
	return withBody(req, o.Close())
}

// share returns the client's part of the sorted queues, the same part that the client would compute itself.
func (a *assignmentRequest) share(queues []brokerQueue, members []connected) (share []brokerQueue, err error) {
	members = slices.CompactFunc(members, func(x, y connected) bool { return x.id == y.id })
	i := slices.IndexFunc(members, func(m connected) bool { return m.id == a.client })
	switch {
	case i < 0:
	case a.strategy == "AVG":
		each, extra := len(queues)/len(members), len(queues)%len(members)
		share = queues[i*each+min(i, extra) : (i+1)*each+min(i+1, extra)]
	case a.strategy == "AVG_BY_CIRCLE":
		for ; i < len(queues); i += len(members) {
			share = append(share, queues[i])
		}
	default:
		err = fmt.Errorf("strategy %q is not supported: want AVG or AVG_BY_CIRCLE, or clientRebalance=true", a.strategy)
	}
	return share, err
}

// readableQueues returns a topic's queues in the whole cluster, sorted by broker and id.
func (b *Broker) readableQueues(ctx context.Context, topic string) (queues []brokerQueue, err error) {
	brokers, err := b.registrar.queuesOf(ctx, topic)
	if t, ok := b.topics.get(topic); ok && len(b.opts.NameServers) == 0 {
		brokers = []route.QueueData{{BrokerName: b.opts.Name, ReadQueueNums: t.readQueues, Perm: t.perm}}
	}
	slices.SortFunc(brokers, func(x, y route.QueueData) int { return cmp.Compare(x.BrokerName, y.BrokerName) })
	for _, d := range brokers {
		if d.Perm&permRead == 0 {
			continue
		}
		for id := range min(d.ReadQueueNums, maxQueues) {
			queues = append(queues, brokerQueue{queueName{topic, id}, d.BrokerName})
		}
	}
	return queues, err
}
