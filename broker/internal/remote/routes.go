package remote

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/properties"
)

// handler serves one kind of request. No response and no error mean that the response comes later or never.
type handler func(ctx context.Context, x *call) (*remoting.Command, error)

// routing says how the front serves a request. Who may send it is not here: each operation of the core states that itself.
type routing struct {
	handle handler
	// place is the goroutine. Quick is the reading one, if the request cannot block: that is faster than waking another.
	place remoting.Place
	// follower is the code with which a follower refuses the request, or hangUp. Producers retry after the default, ServiceNotAvailable.
	follower int32
	// miss is the code of a lookup that finds nothing, which does not count as a refusal.
	miss int32
	// silent closes the connection after a failure, instead of responding.
	silent bool
	// toLeader makes a follower pass the request to its leader, because tools send it to all members and stop at the first refusal.
	toLeader bool
	// editsRules marks the handlers that call EditRules; see [core.Core.IdentifyEditor].
	editsRules bool
}

// hangUp closes the connection, where clients would misread a refusal.
const hangUp = -1

var routes = map[int32]routing{
	// Producers.
	remoting.SendMessage:        {handle: send, place: remoting.Quick},
	remoting.SendMessageV2:      {handle: send, place: remoting.Quick},
	remoting.SendBatchMessage:   {handle: send, place: remoting.Quick},
	remoting.SendSpreadBatch:    {handle: send, place: remoting.Quick},
	remoting.SendReplyMessage:   {handle: reply},
	remoting.SendReplyMessageV2: {handle: reply},
	remoting.EndTransaction:     {handle: endTransaction, follower: remoting.SlaveNotAvailable},
	remoting.RecallMessage:      {handle: recall, follower: remoting.SlaveNotAvailable},

	// Consumers.
	remoting.PullMessage:       {handle: pull},
	remoting.LitePullMessage:   {handle: pull},
	remoting.Heartbeat:         {handle: heartbeat},
	remoting.UnregisterClient:  {handle: unregister},
	remoting.CheckClientConfig: {handle: checkFilter},
	remoting.LockBatchQueues:   {handle: lock},
	remoting.UnlockBatchQueues: {handle: unlock},
	remoting.QueryAssignment:   {handle: assign},
	// A client that ignores the code would drop the message.
	remoting.ConsumerSendMessageBack: {handle: sendBack, follower: hangUp},
	// The Go client reads a refusal as an empty group, and drops its queues.
	remoting.GetConsumerListByGroup: {handle: consumerList, follower: hangUp, miss: remoting.SystemError},
	// Java clients read any error as "no offset", and start at the queue's end.
	remoting.QueryConsumerOffset: {handle: queryOffset, follower: hangUp, silent: true},
	// A client sends this oneway, and may query the offset right away.
	remoting.UpdateConsumerOffset: {handle: commit, place: remoting.InOrder},

	// Consumers that pop.
	remoting.PopMessage:          {handle: pop},
	remoting.AckMessage:          {handle: ack},
	remoting.BatchAckMessage:     {handle: batchAck},
	remoting.ChangeInvisibleTime: {handle: changeInvisible},

	// Messages and queues.
	remoting.QueryMessage:            {handle: queryMessage},
	remoting.ViewMessageByID:         {handle: viewMessage},
	remoting.QueryConsumeQueue:       {handle: queueUnits},
	remoting.ResumeCheckHalfMessage:  {handle: resumeCheck},
	remoting.AdministerPending:       {handle: administerPending},
	remoting.GetMinOffset:            {handle: status(queueBound)},
	remoting.GetMaxOffset:            {handle: status(queueBound)},
	remoting.SearchOffsetByTimestamp: {handle: status(searchOffset)},
	remoting.GetEarliestStoreTime:    {handle: status(earliestStoreTime)},

	// Topics.
	remoting.CreateTopic:               {handle: createTopic, follower: remoting.SystemError},
	remoting.CreateTopicList:           {handle: createTopicList, follower: remoting.SystemError},
	remoting.DeleteTopicInBroker:       {handle: deleteTopic, follower: remoting.SystemError, toLeader: true},
	remoting.GetTopicConfig:            {handle: status(topicConfig)},
	remoting.GetAllTopicConfig:         {handle: status(allTopics)},
	remoting.GetSystemTopicsFromBroker: {handle: status(systemTopics)},
	remoting.GetTopicStats:             {handle: status(topicStats, "topic")},

	// Groups.
	remoting.CreateSubscriptionGroup:  {handle: createGroup, follower: remoting.SystemError},
	remoting.CreateSubscriptionGroups: {handle: createGroupList, follower: remoting.SystemError},
	remoting.DeleteSubscriptionGroup:  {handle: deleteGroup, follower: remoting.SystemError},
	remoting.GetSubscriptionGroup:     {handle: groupConfig},
	remoting.GetAllSubscriptionGroups: {handle: status(allGroups)},
	remoting.UpdateGroupForbidden:     {handle: groupForbidden},
	remoting.SetMessageRequestMode:    {handle: setRequestMode},

	// The progress of groups.
	remoting.InvokeResetOffset:      {handle: resetOffsets},
	remoting.AdministerGroup:        {handle: administerGroup},
	remoting.CloneGroupOffset:       {handle: cloneOffsets},
	remoting.QueryCorrectionOffset:  {handle: correctionOffsets},
	remoting.QueryTopicsByConsumer:  {handle: topicsOfGroup},
	remoting.QueryTopicConsumeByWho: {handle: status(groupsOfTopic, "topic")},
	remoting.GetConsumeStats:        {handle: status(consumeStats, "consumerGroup")},
	remoting.GetBrokerConsumeStats:  {handle: status(brokerConsumeStats)},
	remoting.QueryConsumeTimeSpan:   {handle: status(consumeTimeSpan, "topic", "group")},

	// Connected clients.
	remoting.GetConsumerConnections: {handle: status(consumerConnections, "consumerGroup"), miss: remoting.ConsumerNotOnline},
	remoting.GetProducerConnections: {handle: status(producerConnections, "producerGroup"), miss: remoting.SystemError},
	remoting.GetAllProducers:        {handle: status(allProducers)},
	remoting.QuerySubscription:      {handle: groupSubscription},
	remoting.InvokeConsumerStatus:   {handle: consumerStatus},
	remoting.GetConsumerRunningInfo: {handle: runningInfo},
	remoting.ConsumeMessageDirectly: {handle: consumeDirectly},

	// The broker.
	remoting.UpdateBrokerConfig:   {handle: updateConfig, toLeader: true},
	remoting.GetBrokerConfig:      {handle: status(getConfig)},
	remoting.GetBrokerRuntimeInfo: {handle: status(runtimeInfo)},
	remoting.ViewBrokerStats:      {handle: status(viewStats, "statsName", "statsKey"), miss: remoting.SystemError},
	remoting.CleanExpiredQueues:   {handle: expire, toLeader: true},
	remoting.CleanUnusedTopic:     {handle: expire, toLeader: true},
	remoting.DeleteExpiredLog:     {handle: expire, toLeader: true},

	// Slaves.
	remoting.GetBrokerHAStatus:    {handle: status(replicationStatus)},
	remoting.GetAllConsumerOffset: {handle: status(allConsumerOffsets)},
	remoting.GetAllDelayOffset:    {handle: status(allDelayOffsets)},
	remoting.GetAllRequestModes:   {handle: status(allRequestModes)},
	remoting.GetTimerCheckpoint:   {handle: status(timerCheckpoint)},
	remoting.GetTimerMetrics:      {handle: status(timerMetrics)},

	// Access rules, as the tools of 4.9 and of 5.3 see them.
	remoting.UpdateACLConfig:      {handle: saveAccount, toLeader: true, editsRules: true},
	remoting.DeleteACLConfig:      {handle: deleteAccount, toLeader: true, editsRules: true},
	remoting.UpdateWhiteAddresses: {handle: saveWhiteAddresses, toLeader: true, editsRules: true},
	remoting.GetACLVersion:        {handle: rulesVersion},
	remoting.GetACLConfig:         {handle: allRules},
	remoting.CreateUser:           {handle: saveUser, toLeader: true, editsRules: true},
	remoting.UpdateUser:           {handle: saveUser, toLeader: true, editsRules: true},
	remoting.DeleteUser:           {handle: deleteAccount, toLeader: true, editsRules: true},
	remoting.GetUser:              {handle: listUsers},
	remoting.ListUsers:            {handle: listUsers},
	remoting.CreateACL:            {handle: savePolicies, toLeader: true, editsRules: true},
	remoting.UpdateACL:            {handle: savePolicies, toLeader: true, editsRules: true},
	remoting.DeleteACL:            {handle: deletePolicies, toLeader: true, editsRules: true},
	remoting.GetACL:               {handle: listPolicies},
	remoting.ListACLs:             {handle: listPolicies},
}

// The requests of lite consumers.
const popLite, subscribeLite, ackLite = 200070, 200071, 200072

// unsupported returns the refusal of a request without a route.
func unsupported(req *remoting.Command) *remoting.Command {
	resp := remoting.NotSupported(req)
	switch req.Code {
	case remoting.PeekMessage:
		resp.Remark += ": instead of PEEK_MESSAGE, pull without committing an offset"
	case remoting.Notification:
		resp.Remark += ": instead of NOTIFICATION, pop with a pollTime"
	case remoting.PollingInfo:
		resp.Remark += ": instead of POLLING_INFO, ask for the group's connections"
	case popLite, subscribeLite, ackLite:
		resp.Remark += ": this broker has no lite consumers; pull the light queue %LMQ%$TOPIC$NAME"
	}
	return resp
}

// Codes returns the codes of all supported requests in ascending order.
func Codes() []int32 { return slices.Sorted(maps.Keys(routes)) }

// status returns the handler of a request that only reads the broker's status. The core refuses it if a required field is
// missing. The function checks any other field itself.
func status(read func(context.Context, *call, *core.View) (*remoting.Command, error), required ...string) handler {
	return func(ctx context.Context, x *call) (*remoting.Command, error) {
		x.header.Require(required...)
		v, err := x.core.Admin.View(ctx, &x.who, x.subject())
		if err != nil {
			return nil, err
		}
		return read(ctx, x, v)
	}
}

// subject returns what a request for status asks about. As in RocketMQ, one that names nothing is mostly open to all accounts.
func (x *call) subject() core.Subject {
	s := core.Subject{Topics: append(properties.SplitList(x.field("topicList")), x.field("topic")), Groups: []string{x.field("consumerGroup"), x.field("group")}}
	switch x.req.Code {
	case remoting.GetMinOffset, remoting.GetMaxOffset, remoting.SearchOffsetByTimestamp:
		s.ForConsumers = true
	case remoting.GetProducerConnections, remoting.GetAllProducers, remoting.GetBrokerConsumeStats, remoting.ViewBrokerStats:
		s.Cluster = true
	}
	return s
}
