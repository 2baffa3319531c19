package messaging

import (
	"cmp"
	"strings"
	"time"
	"unicode"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/message"
)

// The limits of a message, which are the proxy's. Sizes are in bytes.
const (
	maxBody           = 4 << 20
	maxUserProperties = 128
	maxUserBytes      = 16 << 10 // of the user's properties, the tag and the keys
	maxRecoveryTime   = time.Hour
)

// maxMessageID limits a message's id, in bytes. Those of the clients have 34.
const maxMessageID = 255

func (s *Service) maxBody() int { return min(maxBody, s.core.MaxBody()) }

// checkMessage returns the first thing that is wrong with a message. The time is in Unix ms.
func (s *Service) checkMessage(m *pb.Message, now int64) error {
	p := m.GetSystemProperties()
	if err := cmp.Or(s.checkBody(m.Body), checkUserProperties(m), checkTexts(p), s.checkLite(p)); err != nil {
		return err
	}
	ahead := s.core.Settings().GRPCDelay()
	at := p.DeliveryTimestamp
	recovery := p.OrphanedTransactionRecoveryDuration.AsDuration()
	lacksPriority := p.MessageType == pb.MessageType_PRIORITY && p.Priority == nil
	hasOtherType := at != nil || p.GetMessageGroup() != "" || p.GetLiteTopic() != "" || p.MessageType == pb.MessageType_TRANSACTION
	switch {
	case p.GetPriority() < 0 || lacksPriority:
		return refuse(pb.Code_BAD_REQUEST, "a priority message needs a priority from 0 up")
	case p.Priority != nil && hasOtherType:
		return refuse(pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "a priority excludes a delivery time, a message group, a lite topic and a transaction")
	case p.MessageType < 0 || p.MessageType > pb.MessageType_PRIORITY:
		return refuse(pb.Code_BAD_REQUEST, "unknown message type %d: want NORMAL, FIFO, DELAY, TRANSACTION, LITE or PRIORITY", p.MessageType)
	case p.BodyEncoding < 0 || p.BodyEncoding > pb.Encoding_GZIP:
		return refuse(pb.Code_BAD_REQUEST, "unknown body encoding %d: want IDENTITY or GZIP", p.BodyEncoding)
	case at != nil && (!at.IsValid() || at.AsTime().UnixMilli() > now+ahead.Milliseconds()):
		return refuse(pb.Code_ILLEGAL_DELIVERY_TIME, "the delivery time must be at most %v ahead (timerMaxDelaySec, maxDelayTimeMills)", ahead)
	case p.MessageType != pb.MessageType_TRANSACTION:
	case at != nil || p.GetMessageGroup() != "":
		return refuse(pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "a transactional message cannot have a delivery time or a message group")
	case recovery < 0 || recovery.Truncate(time.Second) > maxRecoveryTime:
		return refuse(pb.Code_BAD_REQUEST, "transaction recovery time of %v: want 0 to %v", recovery, maxRecoveryTime)
	}
	return nil
}

// checkLite checks the lite topic of a message, if it has one.
func (s *Service) checkLite(p *pb.SystemProperties) error {
	switch name := p.GetLiteTopic(); {
	case name == "" && p.GetMessageType() != pb.MessageType_LITE:
	case !s.core.Settings().Light.Sends:
		return refuse(pb.Code_NOT_IMPLEMENTED, core.LightIsOff)
	case !message.ValidTopic(name):
		return refuse(pb.Code_ILLEGAL_LITE_TOPIC, "invalid lite topic %.80q: want letters, digits, - and _", name)
	case p.DeliveryTimestamp != nil || p.GetMessageGroup() != "" || p.MessageType == pb.MessageType_TRANSACTION:
		return refuse(pb.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "a lite topic excludes a delivery time, a message group and a transaction")
	}
	return nil
}

func (s *Service) checkBody(b []byte) error {
	switch {
	case len(b) == 0:
		return refuse(pb.Code_MESSAGE_BODY_EMPTY, "the message body cannot be empty")
	case len(b) > s.maxBody():
		return refuse(pb.Code_MESSAGE_BODY_TOO_LARGE, "message body of %d bytes, at most %d are allowed", len(b), s.maxBody())
	}
	return nil
}

// checkUserProperties checks the user's properties, the tag and the keys.
func checkUserProperties(m *pb.Message) error {
	if n := len(m.UserProperties); n > maxUserProperties {
		return refuse(pb.Code_MESSAGE_PROPERTIES_TOO_LARGE, "%d user properties, at most %d are allowed", n, maxUserProperties)
	}
	tag := m.SystemProperties.GetTag()
	size := len(tag)
	for name, value := range m.UserProperties {
		if reserved(name) {
			return refuse(pb.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "the property %s belongs to the system: choose another name", name)
		}
		if hasControl(name) || hasControl(value) {
			return refuse(pb.Code_ILLEGAL_MESSAGE_PROPERTY_KEY, "property %.80q: its name and value cannot contain control characters", name)
		}
		size += len(name) + len(value)
	}
	if unreadable(tag) || strings.Contains(tag, "|") {
		return refuse(pb.Code_ILLEGAL_MESSAGE_TAG, "invalid tag %.80q: it cannot be blank, or contain | or control characters", tag)
	}
	for _, key := range m.SystemProperties.GetKeys() {
		if unreadable(key) {
			return refuse(pb.Code_ILLEGAL_MESSAGE_KEY, "invalid key %.80q: it cannot be blank or contain control characters", key)
		}
		size += len(key)
	}
	if size > maxUserBytes {
		return refuse(pb.Code_MESSAGE_PROPERTIES_TOO_LARGE, "properties, tag and keys of %d bytes, at most %d are allowed", size, maxUserBytes)
	}
	return nil
}

// checkTexts checks the other texts that become properties. It refuses nil.
func checkTexts(p *pb.SystemProperties) error {
	switch id, group := p.GetMessageId(), p.GetMessageGroup(); {
	case id == "" || len(id) > maxMessageID || unreadable(id):
		return refuse(pb.Code_ILLEGAL_MESSAGE_ID, "invalid message id %.80q: want 1 to %d bytes of visible text", id, maxMessageID)
	case group != "" && !message.ValidOrderKey(group):
		return refuse(pb.Code_ILLEGAL_MESSAGE_GROUP, "invalid message group %.80q: want 1 to %d bytes of visible text", group, message.MaxOrderKey)
	case hasSeparator(p.GetBornHost()) || hasSeparator(p.GetTraceContext()):
		return refuse(pb.Code_BAD_REQUEST, "the born host and the trace context cannot contain the bytes 1 and 2")
	}
	return nil
}

func hasSeparator(s string) bool { return strings.IndexByte(s, 1) >= 0 || strings.IndexByte(s, 2) >= 0 }

func hasControl(s string) bool { return strings.ContainsFunc(s, unicode.IsControl) }

// unreadable reports whether a text has control characters or consists of spaces. As in Java, no-break spaces do not count.
func unreadable(s string) bool {
	onlySpaces := s != "" && strings.TrimSpace(s) == "" && !strings.ContainsAny(s, "\u00a0\u2007\u202f")
	return hasControl(s) || onlySpaces
}

// reserved reports whether RocketMQ 5.3.3 refuses a name for a user's property.
func reserved(name string) bool {
	switch name {
	case "1ST_POP_TIME", "ARRIVE_TIME", "BORN_TIMESTAMP", "BUYER_ID", "CLUSTER", "CONSUME_START_TIME", "CORRECTION_FLAG",
		"CORRELATION_ID", "DELAY", "DLQ_ORIGIN_MESSAGE_ID", "DLQ_ORIGIN_TOPIC", "DUP_INFO", "EXTEND_UNIQ_INFO",
		"INNER_MULTI_QUEUE_OFFSET", "INSTANCE_ID", "KEYS", "MAX_OFFSET", "MAX_RECONSUME_TIMES", "MIN_OFFSET", "MQ2_FLAG",
		"MSG_REGION", "MSG_TYPE", "ORIGIN_MESSAGE_ID", "PGROUP", "POP_CK", "POP_CK_OFFSET", "PUSH_REPLY_TIME", "REAL_QID",
		"REAL_TOPIC", "RECONSUME_TIME", "REPLY_TO_CLIENT", "RETRY_TOPIC", "TAGS", "TIMER_DELAY_LEVEL", "TIMER_DELAY_MS",
		"TIMER_DELAY_SEC", "TIMER_DELIVER_MS", "TIMER_DEL_UNIQKEY", "TIMER_DEQUEUE_MS", "TIMER_ENQUEUE_MS", "TIMER_OUT_MS",
		"TIMER_ROLL_TIMES", "TRACE_ON", "TRANSFER_FLAG", "TRAN_MSG", "TRAN_PREPARED_QUEUE_OFFSET", "TTL", "UNIQ_KEY", "WAIT",
		"__BORNHOST", "__CRC32#":
		return true
	}
	return false
}
