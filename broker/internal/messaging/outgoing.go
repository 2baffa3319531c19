package messaging

import (
	"cmp"
	"crypto/md5"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/messaging/pb"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
)

// propertyPacked marks a body that the broker could not unpack. Its value names the compression.
const propertyPacked = "_SYS_COMPRESSION"

// outgoing is a message for a client, with everything that it points to. That saves a dozen allocations; see BenchmarkOutgoing.
type outgoing struct {
	message                    pb.Message
	system                     pb.SystemProperties
	digest                     pb.Digest
	born, stored               timestamppb.Timestamp
	tag, group, trace, receipt string
	queueOffset                int64
	attempt, priority          int32
}

// fill translates a stored message, and keeps its body. The result is valid whatever the message holds. An error means that
// the body is still compressed, and marked with propertyPacked.
func (o *outgoing) fill(m *message.Received, topic *pb.Resource, u unpackers) (err error) {
	p := &o.system
	o.message.Topic, o.message.SystemProperties, o.message.Body = topic, p, m.Body
	o.queueOffset, o.attempt = m.QueueOffset, 1
	p.QueueId, p.QueueOffset, p.DeliveryAttempt = m.QueueID, &o.queueOffset, &o.attempt
	p.BornTimestamp, p.StoreTimestamp = setTime(&o.born, m.BornTimestamp), setTime(&o.stored, m.StoreTimestamp)
	p.MessageType, p.BodyEncoding, p.BodyDigest = pb.MessageType_NORMAL, pb.Encoding_IDENTITY, &o.digest
	properties := validText(string(m.Properties))
	for item := range strings.SplitSeq(properties, "\x02") {
		o.addProperty(item)
	}
	if o.priority = m.Priority(); o.priority >= 0 {
		p.Priority = &o.priority
		if p.MessageType == pb.MessageType_NORMAL {
			p.MessageType = pb.MessageType_PRIORITY
		}
	}
	if p.MessageId == "" {
		p.MessageId = cmp.Or(validText(m.Property(property.OriginMessageID)), m.OffsetID())
	}
	if p.BornHost == "" {
		p.BornHost = m.BornHost.Addr.String()
	}
	if strings.HasPrefix(m.Topic, names.DeadLetterPrefix) {
		p.DeadLetterQueue = &pb.DeadLetterQueue{
			Topic:     validText(cmp.Or(m.Property(propertyOriginTopic), m.Property(message.PropertyRetryTopic))),
			MessageId: validText(cmp.Or(m.Property(propertyOriginID), p.MessageId)),
		}
	}
	if kind := m.SysFlag.Compression(); kind != "" {
		if o.message.Body, err = u.unpack(kind, m.Body); err != nil {
			o.message.Body = m.Body
			o.addUserProperty(propertyPacked, kind)
		}
	}
	o.digest.Type, o.digest.Checksum = pb.DigestType_MD5, checksumOf(o.message.Body)
	return err
}

// addProperty translates one stored name and value. If several types apply, the one with the highest number counts.
func (o *outgoing) addProperty(item string) {
	p := &o.system
	name, value, _ := strings.Cut(item, "\x01")
	if value == "" {
		return
	}
	switch name {
	case message.PropertyUniqueKey:
		p.MessageId = value
	case message.PropertyTags:
		o.tag, p.Tag = value, &o.tag
	case message.PropertyKeys:
		p.Keys = strings.FieldsFunc(value, func(r rune) bool { return r == ' ' })
	case propertyTrace:
		o.trace, p.TraceContext = value, &o.trace
	case message.PropertyPriority: // see fill
	case core.PropertySenderAccount:
	case message.PropertyLiteTopic:
		p.LiteTopic = new(value)
	case propertyBornHost:
		p.BornHost = value
	case propertyBornTime:
		if ms, err := strconv.ParseInt(value, 10, 64); err == nil {
			setTime(&o.born, ms)
		}
	case propertyGroup:
		o.group, p.MessageGroup, p.MessageType = value, &o.group, max(p.MessageType, pb.MessageType_FIFO)
	case message.PropertyTimerDeliverMillis:
		if ms, err := strconv.ParseInt(value, 10, 64); err == nil {
			p.DeliveryTimestamp = setTime(new(timestamppb.Timestamp), ms)
		}
		fallthrough
	case message.PropertyDelay, message.PropertyTimerDelaySeconds, message.PropertyTimerDelayMillis:
		p.MessageType = max(p.MessageType, pb.MessageType_DELAY)
	case message.PropertyTransactionPrepared:
		if value == "true" {
			p.MessageType = pb.MessageType_TRANSACTION
		}
	default:
		for header, plain := range message.Properties(item).Headers() {
			if utf8.ValidString(header) && utf8.Valid(plain) { // a binary header stays escaped
				name, value = header, string(plain)
			}
			o.addUserProperty(name, value)
		}
	}
}

func (o *outgoing) addUserProperty(name, value string) {
	if o.message.UserProperties == nil {
		o.message.UserProperties = map[string]string{}
	}
	o.message.UserProperties[name] = value
}

// setTime sets t to a time in Unix ms and returns t. It keeps to the years 1970 to 9999, because clients throw at others.
func setTime(t *timestamppb.Timestamp, ms int64) *timestamppb.Timestamp {
	const year9999 = 253370764800_000
	ms = min(max(ms, 0), year9999)
	t.Seconds, t.Nanos = ms/1000, int32(ms%1000)*1e6
	return t
}

// checksumOf returns the MD5 of a body in upper-case hex, the only digest that all clients compute alike.
func checksumOf(b []byte) string {
	const digits = "0123456789ABCDEF"
	var text [2 * md5.Size]byte
	for i, c := range md5.Sum(b) {
		text[2*i], text[2*i+1] = digits[c>>4], digits[c&15]
	}
	return string(text[:])
}
