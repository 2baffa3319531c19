package broker

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// adminOperation returns the handler of an administrative or relayed request, or nil.
func adminOperation(code int32) operation {
	switch code {
	case remoting.CreateTopic:
		return (*Broker).createTopic
	case remoting.DeleteTopicInBroker:
		return (*Broker).deleteTopic
	case remoting.GetAllTopicConfig:
		return (*Broker).allTopics
	case remoting.UpdateBrokerConfig:
		return (*Broker).updateConfig
	case remoting.GetBrokerConfig:
		return (*Broker).getConfig
	case remoting.GetBrokerRuntimeInfo:
		return (*Broker).runtimeInfo
	case remoting.GetAllConsumerOffset:
		return (*Broker).allConsumerOffsets
	case remoting.GetAllDelayOffset:
		return (*Broker).allDelayOffsets
	case remoting.CreateSubscriptionGroup:
		return (*Broker).createGroup
	case remoting.GetAllSubscriptionGroups:
		return (*Broker).allGroups
	case remoting.DeleteSubscriptionGroup:
		return (*Broker).deleteGroup
	case remoting.GetTopicStats:
		return (*Broker).topicStats
	case remoting.GetConsumeStats:
		return (*Broker).consumeStats
	case remoting.GetConsumerConnections:
		return (*Broker).consumerConnections
	case remoting.GetProducerConnections:
		return (*Broker).producerConnections
	case remoting.QueryTopicConsumeByWho:
		return (*Broker).groupsOfTopic
	case remoting.QueryConsumeTimeSpan:
		return (*Broker).consumeTimeSpan
	case remoting.GetSystemTopicsFromBroker:
		return (*Broker).systemTopicList
	case remoting.GetConsumerRunningInfo, remoting.ConsumeMessageDirectly:
		return (*Broker).relay
	case remoting.SendReplyMessage, remoting.SendReplyMessageV2:
		return (*Broker).reply
	case remoting.InvokeResetOffset:
		return (*Broker).resetOffsets
	case remoting.InvokeConsumerStatus:
		return (*Broker).consumerStatus
	case remoting.ViewBrokerStats:
		return (*Broker).viewStats
	case remoting.GetBrokerConsumeStats:
		return (*Broker).brokerConsumeStats
	case remoting.CloneGroupOffset:
		return (*Broker).cloneOffsets
	case remoting.CleanExpiredQueues, remoting.CleanUnusedTopic, remoting.DeleteExpiredLog:
		return (*Broker).clean
	}
	return toolOperation(code)
}

// toolOperation returns the handler of a request that only newer tools and clients send, or nil.
func toolOperation(code int32) operation {
	switch code {
	case remoting.GetTopicConfig:
		return (*Broker).topicConfig
	case remoting.GetSubscriptionGroup:
		return (*Broker).groupConfig
	case remoting.CreateTopicList:
		return (*Broker).createTopicList
	case remoting.CreateSubscriptionGroups:
		return (*Broker).createGroupList
	case remoting.QueryCorrectionOffset:
		return (*Broker).correctionOffsets
	case remoting.QueryConsumeQueue:
		return (*Broker).queueUnits
	case remoting.ResumeCheckHalfMessage:
		return (*Broker).resumeCheck
	case remoting.GetAllProducers:
		return (*Broker).allProducers
	case remoting.QueryTopicsByConsumer:
		return (*Broker).topicsOfGroup
	case remoting.QuerySubscription:
		return (*Broker).groupSubscription
	case remoting.QueryAssignment:
		return (*Broker).queryAssignment
	case remoting.SetMessageRequestMode:
		return (*Broker).setRequestMode
	case remoting.GetAllRequestModes:
		return (*Broker).allRequestModes
	case remoting.GetTimerCheckpoint:
		return (*Broker).timerCheckpoint
	case remoting.GetTimerMetrics:
		return (*Broker).timerMetrics
	case remoting.GetBrokerHAStatus:
		return (*Broker).replicationStatus
	case remoting.UpdateGroupForbidden:
		return (*Broker).groupForbidden
	}
	if accountOperation(code) != nil {
		return (*Broker).manageAccounts
	}
	return nil
}

// wantsV5Fields reports whether a response should have the fields that 5.x added, because the store or the tool is of 5.x.
func (b *Broker) wantsV5Fields(req *remoting.Command) bool {
	return b.rules.ReportsAsV5 || req.Version >= remoting.Version500
}

// audit logs what an administrator changed.
func (b *Broker) audit(c *remoting.Conn, req *remoting.Command, what string, args ...any) {
	args = append([]any{"code", req.Code, "peer", c.RemoteAddr(), "accessKey", req.Fields.Get(remoting.FieldAccessKey)}, args...)
	b.opts.Logger.Info("admin: "+what, args...)
}

// appendQueue appends the JSON of a Java MessageQueue.
func (b *Broker) appendQueue(text []byte, q queueName) []byte {
	return appendBrokerQueue(text, brokerQueue{q, b.opts.Name})
}

func appendBrokerQueue(text []byte, q brokerQueue) []byte {
	o := fastjson.OpenObject(text)
	o.Text("brokerName", q.broker)
	o.Int("queueId", int64(q.id))
	o.Text("topic", q.topic)
	return o.Close()
}

// appendQueueTable appends an object whose keys are MessageQueue objects, as the Java tools expect.
func appendQueueTable[T any](b *Broker, text []byte, queues []queueName, values []T, value func(text []byte, v T) []byte) []byte {
	o := fastjson.OpenObject(text)
	for i, q := range queues {
		o.Comma()
		o.B = value(append(b.appendQueue(o.B, q), ':'), values[i])
	}
	return o.Close()
}

// appendIntTable appends a map as an object, sorted by key.
func appendIntTable(text []byte, table map[int32]int64) []byte {
	o := fastjson.OpenObject(text)
	for _, key := range slices.Sorted(maps.Keys(table)) {
		o.Int(strconv.Itoa(int(key)), table[key])
	}
	return o.Close()
}

func appendInt(text []byte, n int64) []byte { return strconv.AppendInt(text, n, 10) }

// withBody returns a successful response with a body.
func withBody(req *remoting.Command, body []byte) (*remoting.Command, error) {
	resp := req.Reply(remoting.Success)
	resp.Body = body
	return resp, nil
}

// clean serves 306, 316 and 329. It applies the retention rules now, at any hour.
func (b *Broker) clean(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	gone, err := b.store.Expire(ctx, rocketstore.ExpireOptions{})
	if err != nil {
		return nil, err
	}
	b.audit(c, req, "queues cleaned", "files", len(gone.Files), "queues", len(gone.Queues))
	return req.Reply(remoting.Success), nil
}
