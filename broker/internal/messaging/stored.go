package messaging

import (
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/message"
)

// The properties in which RocketMQ keeps the fields of a gRPC message.
const (
	propertyGroup       = message.PropertyOrderKey
	propertyBornHost    = "__BORNHOST"
	propertyBornTime    = "BORN_TIMESTAMP"
	propertyTrace       = "TRACE_CONTEXT"
	propertyOriginTopic = "DLQ_ORIGIN_TOPIC"
	propertyOriginID    = "DLQ_ORIGIN_MESSAGE_ID"
)

// The types of messages, as the attribute message.type of a topic names them.
const (
	typeNormal      = "NORMAL"
	typeFIFO        = "FIFO"
	typeDelay       = "DELAY"
	typeTransaction = "TRANSACTION"
	typePriority    = "PRIORITY"
	typeLite        = "LITE"
)

// storedForm translates a checked message. As in the proxy, its fields decide on its type, and the topic is the producer group.
func storedForm(m *pb.Message, clientID, account string, now int64) core.SendRequest {
	p, topic := m.SystemProperties, m.Topic.GetName()
	r := core.SendRequest{Topic: topic, Group: topic, Born: now, Body: m.Body, MaxRetries: -1, Type: typeNormal, ShardingKey: p.GetMessageGroup()}
	b := make([]byte, 0, 512)
	for name, value := range m.UserProperties {
		var one message.Message
		one.SetHeader(name, []byte(value)) // escapes the names that the store would act on
		b = append(b, one.Properties...)
	}
	b = appendText(b, message.PropertyTags, p.GetTag())
	b = appendText(b, message.PropertyKeys, strings.Join(p.Keys, " "))
	b = appendText(b, propertyGroup, r.ShardingKey)
	b = appendText(b, propertyTrace, p.GetTraceContext())
	b = appendText(b, propertyBornHost, p.BornHost)
	b = appendText(b, message.PropertyUniqueKey, p.MessageId)
	b = appendText(b, message.PropertyProducerGroup, topic)
	if p.BornTimestamp.IsValid() {
		b = appendNumber(b, propertyBornTime, p.BornTimestamp.AsTime().UnixMilli())
	}
	switch {
	case p.MessageType == pb.MessageType_TRANSACTION:
		r.Type, r.SysFlag = typeTransaction, message.FlagPrepared
		b = appendText(b, message.PropertyTransactionPrepared, "true")
		b = appendText(b, core.PropertySender, clientID) // HTTP/2 allows no separator in a header
		b = appendText(b, core.PropertySenderAccount, account)
		if seconds := p.OrphanedTransactionRecoveryDuration.GetSeconds(); seconds > 0 {
			b = appendNumber(b, message.PropertyCheckImmunityTime, seconds)
		}
	case p.DeliveryTimestamp != nil:
		r.Type = typeDelay
		b = appendNumber(b, message.PropertyTimerDeliverMillis, max(p.DeliveryTimestamp.AsTime().UnixMilli(), 0))
	case r.ShardingKey != "":
		r.Type = typeFIFO
	case p.GetLiteTopic() != "":
		r.Type = typeLite
		b = appendText(b, message.PropertyLiteTopic, p.GetLiteTopic())
	case p.Priority != nil:
		r.Type = typePriority
		b = appendNumber(b, message.PropertyPriority, int64(*p.Priority))
	}
	r.Properties = message.Properties(b)
	return r
}

// appendText appends a property, unless its value is empty.
func appendText(b []byte, name, value string) []byte {
	if value == "" {
		return b
	}
	b = append(append(b, name...), 1)
	return append(append(b, value...), 2)
}

func appendNumber(b []byte, name string, value int64) []byte {
	b = append(append(b, name...), 1)
	return append(strconv.AppendInt(b, value, 10), 2)
}
