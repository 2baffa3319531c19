package remoting

// Request codes. N: served by the name server, B: by the broker, C: by the client.
const (
	SendMessage               int32 = 10   // B
	PullMessage               int32 = 11   // B
	QueryMessage              int32 = 12   // B
	QueryConsumerOffset       int32 = 14   // B
	UpdateConsumerOffset      int32 = 15   // B
	CreateTopic               int32 = 17   // B
	CreateTopicList           int32 = 18   // B
	GetAllTopicConfig         int32 = 21   // B
	UpdateBrokerConfig        int32 = 25   // B
	GetBrokerConfig           int32 = 26   // B
	GetBrokerRuntimeInfo      int32 = 28   // B
	SearchOffsetByTimestamp   int32 = 29   // B
	GetMaxOffset              int32 = 30   // B
	GetMinOffset              int32 = 31   // B
	GetEarliestStoreTime      int32 = 32   // B
	ViewMessageByID           int32 = 33   // B
	Heartbeat                 int32 = 34   // B
	UnregisterClient          int32 = 35   // B
	ConsumerSendMessageBack   int32 = 36   // B
	EndTransaction            int32 = 37   // B
	GetConsumerListByGroup    int32 = 38   // B
	CheckTransactionState     int32 = 39   // C
	NotifyConsumerIDsChanged  int32 = 40   // C
	LockBatchQueues           int32 = 41   // B
	UnlockBatchQueues         int32 = 42   // B
	GetAllConsumerOffset      int32 = 43   // B
	GetAllDelayOffset         int32 = 45   // B
	CheckClientConfig         int32 = 46   // B
	UpdateACLConfig           int32 = 50   // B
	DeleteACLConfig           int32 = 51   // B
	GetACLVersion             int32 = 52   // B
	UpdateWhiteAddresses      int32 = 53   // B
	GetACLConfig              int32 = 54   // B
	GetTimerCheckpoint        int32 = 60   // B, 5.x
	GetTimerMetrics           int32 = 61   // B, 5.x
	PutKVConfig               int32 = 100  // N
	GetKVConfig               int32 = 101  // N
	DeleteKVConfig            int32 = 102  // N
	RegisterBroker            int32 = 103  // N
	UnregisterBroker          int32 = 104  // N
	GetRouteByTopic           int32 = 105  // N
	GetClusterInfo            int32 = 106  // N
	CreateSubscriptionGroup   int32 = 200  // B
	GetAllSubscriptionGroups  int32 = 201  // B
	GetTopicStats             int32 = 202  // B
	GetConsumerConnections    int32 = 203  // B
	GetProducerConnections    int32 = 204  // B
	WipeWritePermission       int32 = 205  // N
	GetAllTopics              int32 = 206  // N
	DeleteSubscriptionGroup   int32 = 207  // B
	GetConsumeStats           int32 = 208  // B
	DeleteTopicInBroker       int32 = 215  // B
	DeleteTopicInNameServer   int32 = 216  // N
	RegisterTopic             int32 = 217  // N, 5.x
	GetKVList                 int32 = 219  // N
	ResetConsumerOffset       int32 = 220  // C
	GetConsumerStatus         int32 = 221  // C
	InvokeResetOffset         int32 = 222  // B
	InvokeConsumerStatus      int32 = 223  // B
	GetTopicsByCluster        int32 = 224  // N
	CreateSubscriptionGroups  int32 = 225  // B
	QueryTopicConsumeByWho    int32 = 300  // B
	QueryConsumeTimeSpan      int32 = 303  // B
	GetSystemTopics           int32 = 304  // N
	GetSystemTopicsFromBroker int32 = 305  // B
	CleanExpiredQueues        int32 = 306  // B
	GetConsumerRunningInfo    int32 = 307  // C, relayed by B
	QueryCorrectionOffset     int32 = 308  // B
	ConsumeMessageDirectly    int32 = 309  // C, relayed by B
	SendMessageV2             int32 = 310  // B
	GetUnitTopics             int32 = 311  // N
	GetUnitSubTopics          int32 = 312  // N
	GetUnitSubNotUnitTopics   int32 = 313  // N
	CloneGroupOffset          int32 = 314  // B
	ViewBrokerStats           int32 = 315  // B
	CleanUnusedTopic          int32 = 316  // B
	GetBrokerConsumeStats     int32 = 317  // B
	UpdateNameServerConfig    int32 = 318  // N
	GetNameServerConfig       int32 = 319  // N
	SendBatchMessage          int32 = 320  // B
	QueryConsumeQueue         int32 = 321  // B
	QueryDataVersion          int32 = 322  // N
	ResumeCheckHalfMessage    int32 = 323  // B
	SendReplyMessage          int32 = 324  // B
	SendReplyMessageV2        int32 = 325  // B
	PushReplyMessage          int32 = 326  // C
	AddWritePermission        int32 = 327  // N
	GetAllProducers           int32 = 328  // B
	DeleteExpiredLog          int32 = 329  // B
	QueryTopicsByConsumer     int32 = 343  // B
	QuerySubscription         int32 = 345  // B
	GetTopicConfig            int32 = 351  // B
	GetSubscriptionGroup      int32 = 352  // B
	UpdateGroupForbidden      int32 = 353  // B
	LitePullMessage           int32 = 361  // B, 5.x
	RecallMessage             int32 = 370  // B, 5.3
	QueryAssignment           int32 = 400  // B, 5.x
	SetMessageRequestMode     int32 = 401  // B
	GetAllRequestModes        int32 = 402  // B, 5.x
	GetBrokerMemberGroup      int32 = 901  // N, 5.x
	BrokerHeartbeat           int32 = 904  // N, 5.x
	GetBrokerHAStatus         int32 = 907  // B
	CreateUser                int32 = 3001 // B
	UpdateUser                int32 = 3002 // B
	DeleteUser                int32 = 3003 // B
	GetUser                   int32 = 3004 // B
	ListUsers                 int32 = 3005 // B
	CreateACL                 int32 = 3006 // B
	UpdateACL                 int32 = 3007 // B
	DeleteACL                 int32 = 3008 // B
	GetACL                    int32 = 3009 // B
	ListACLs                  int32 = 3010 // B

	PopMessage          int32 = 200050 // B, 5.x like all that follow
	AckMessage          int32 = 200051
	PeekMessage         int32 = 200052
	ChangeInvisibleTime int32 = 200053
	Notification        int32 = 200054
	PollingInfo         int32 = 200055
	BatchAckMessage     int32 = 200151

	// AdministerGroup is our own request for "storectl group"; see package groupadmin.
	AdministerGroup int32 = 29001
	// SendSpreadBatch is our own SendBatchMessage for many queues of a topic; see FieldTakesSpread and package batchbody.
	SendSpreadBatch int32 = 29002
	// AdministerPending is our own request for "storectl pending commit" and the like; see package pendingadmin.
	AdministerPending int32 = 29003
)

// Response codes.
const (
	Success                   int32 = 0
	SystemError               int32 = 1
	SystemBusy                int32 = 2
	RequestCodeNotSupported   int32 = 3
	FlushDiskTimeout          int32 = 10 // stored
	SlaveNotAvailable         int32 = 11 // stored
	FlushSlaveTimeout         int32 = 12 // stored
	MessageIllegal            int32 = 13
	ServiceNotAvailable       int32 = 14
	NoPermission              int32 = 16
	TopicNotExist             int32 = 17
	PullNotFound              int32 = 19
	PullRetryImmediately      int32 = 20
	PullOffsetMoved           int32 = 21
	QueryNotFound             int32 = 22
	SubscriptionParseFailed   int32 = 23
	SubscriptionNotExist      int32 = 24
	SubscriptionNotLatest     int32 = 25
	SubscriptionGroupNotExist int32 = 26
	FilterDataNotExist        int32 = 27
	FilterDataNotLatest       int32 = 28
	InvalidParameter          int32 = 29
	NoBuyerID                 int32 = 204
	NotInCurrentUnit          int32 = 205
	ConsumerNotOnline         int32 = 206
	ConsumeMessageTimeout     int32 = 207
	NoMessage                 int32 = 208
	PollingFull               int32 = 209
	PollingTimeout            int32 = 210
	FlowControl               int32 = 215
	IllegalOperation          int32 = 604
	GoAway                    int32 = 1500
)

// Ordinals of MQVersion that change what a peer sends or understands. The ordinal of a released version is two above the
// one before it.
const (
	Version314 int32 = 55
	Version326 int32 = 79
	Version349 int32 = 121
	Version400 int32 = 213
	Version490 int32 = 393
	Version497 int32 = 407
	Version500 int32 = 413
	Version533 int32 = 479

	// Version is the version that we send in every frame, unless the frame says otherwise.
	Version = Version497
)

// UnknownOutcome ends the remark of a failed send that may still be stored. RocketMQ's codes for such a send all count as
// a success, after which no client would repeat it.
const UnknownOutcome = "the outcome is unknown: the message may be stored"

// The bits of the field sysFlag of a pull.
const (
	PullCommits   = 1 // the request carries a commit offset
	PullMayWait   = 2 // the broker may wait for new messages
	PullSubscribe = 4 // the request carries the expression
)

// FieldLargePull is in our consumer's pulls: the answer may exceed RocketMQ's default limits. RocketMQ ignores it.
const FieldLargePull = "largePull"

// FieldKeepsIDs is in our broker's response to a heartbeat: the messages of a batch keep their unique ids. RocketMQ's clients ignore it.
const FieldKeepsIDs = "batchKeepsIds"
