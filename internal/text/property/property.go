// Package property names the properties that only RocketMQ's clients and brokers use among themselves. Package message has those
// that a user sets or that the store reads.
package property

// The names.
const (
	MinOffset         = "MIN_OFFSET"
	MaxOffset         = "MAX_OFFSET"
	BuyerID           = "BUYER_ID"
	OriginMessageID   = "ORIGIN_MESSAGE_ID"
	TransferFlag      = "TRANSFER_FLAG"
	CorrectionFlag    = "CORRECTION_FLAG"
	MQ2Flag           = "MQ2_FLAG"
	ReconsumeTime     = "RECONSUME_TIME"
	Region            = "MSG_REGION"
	TraceSwitch       = "TRACE_ON"
	MaxReconsumeTimes = "MAX_RECONSUME_TIMES"
	ConsumeStartTime  = "CONSUME_START_TIME"
	ExtendUniqueInfo  = "EXTEND_UNIQ_INFO"
	InstanceID        = "INSTANCE_ID"
	CorrelationID     = "CORRELATION_ID"
	ReplyToClient     = "REPLY_TO_CLIENT"
	ReplyTTL          = "TTL"
	ReplyArriveTime   = "ARRIVE_TIME"
	PushReplyTime     = "PUSH_REPLY_TIME"
	MessageType       = "MSG_TYPE"
	StartDeliverTime  = "__STARTDELIVERTIME"
)
