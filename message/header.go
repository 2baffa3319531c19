package message

import (
	"encoding/base64"
	"iter"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/rocketstore/rocketstore/internal/text/property"
)

// binaryMark begins a header's name or value that is stored in base 64.
const binaryMark = escapeMark + "b64:"

// SetHeader sets a header, which unlike a property of [Message.SetProperty] may have any bytes, or none, as name and value. It
// replaces an earlier header of that name. A header never affects how a message is stored or delivered, even if it is called DELAY
// or KEYS. SetHeader copies the value.
//
// A header is stored as a property, and ordinary text stays as it is. The name of a system property gets "%%" in front.
// A name or value becomes "%%b64:" and its base 64 if it is blank, is not UTF-8, has a byte below 3, or looks escaped.
// A put refuses a message whose properties take more than 32,767 bytes.
func (m *Message) SetHeader(name string, value []byte) {
	stored := encodeHeaderName(name)
	if stored != name && namesItself(name) {
		m.Properties = m.Properties.Delete(name)
	}
	_ = m.set(stored, encodeText(unsafe.String(unsafe.SliceData(value), len(value)))) // both are storable, and set copies them
}

// Header returns a copy of a header's value, and whether the message has that header. See [Message.Headers].
func (m *Message) Header(name string) ([]byte, bool) { return m.Properties.Header(name) }

// Headers yields each header once, in stored order, with a copy of its value. A user's properties are headers too, whichever
// client set them. The properties of the store and of RocketMQ, such as the tag and the keys, are not.
func (m *Message) Headers() iter.Seq2[string, []byte] { return m.Properties.Headers() }

// Header is [Message.Header].
func (p Properties) Header(name string) ([]byte, bool) {
	stored := encodeHeaderName(name)
	value, ok := p.Get(stored)
	if !ok && stored != name && namesItself(name) {
		value, ok = p.Get(name)
	}
	if !ok {
		return nil, false
	}
	return decodeValue(value), true
}

// Headers is [Message.Headers].
func (p Properties) Headers() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for rest := string(p); rest != ""; {
			stored, value, after, ok := cutItem(rest)
			rest = after
			if !ok || systemProperty(stored) {
				continue
			}
			name := decodeHeaderName(stored)
			_, replaced := Properties(rest).Get(stored)
			if proper := encodeHeaderName(name); !replaced && proper != stored {
				_, replaced = p.Get(proper)
			}
			if !replaced && !yield(name, decodeValue(value)) {
				return
			}
		}
	}
}

// namesItself reports whether a property is the header of the same name. Other clients store names that SetHeader would escape.
func namesItself(name string) bool { return !systemProperty(name) && decodeHeaderName(name) == name }

func encodeHeaderName(name string) string {
	switch {
	case !plainText(name) || escapesSystemProperty(name):
		return encodeBinary(name)
	case systemProperty(name):
		return escapeMark + name
	}
	return name
}

func decodeHeaderName(stored string) string {
	if escapesSystemProperty(stored) && plainText(stored) {
		return stored[len(escapeMark):]
	}
	if b, ok := decodeBinary(stored); ok && encodeHeaderName(string(b)) == stored {
		return string(b)
	}
	return stored
}

func escapesSystemProperty(name string) bool {
	rest, ok := strings.CutPrefix(name, escapeMark)
	return ok && systemProperty(rest)
}

func encodeText(s string) string {
	if plainText(s) {
		return s
	}
	return encodeBinary(s)
}

func decodeValue(stored string) []byte {
	if b, ok := decodeBinary(stored); ok {
		return b
	}
	return []byte(stored)
}

func encodeBinary(s string) string { return binaryMark + base64.StdEncoding.EncodeToString([]byte(s)) }

func decodeBinary(stored string) ([]byte, bool) {
	rest, ok := strings.CutPrefix(stored, binaryMark)
	if !ok {
		return nil, false
	}
	b, err := base64.StdEncoding.DecodeString(rest)
	return b, err == nil
}

// plainText reports whether s can be stored as it is. Java replaces invalid UTF-8 and refuses blank text. The bytes 1 and 2
// are separators, and zeros at the end of a record look like a torn write.
func plainText(s string) bool {
	highest := byte(0)
	for i := range len(s) {
		if s[i] <= valueEnd {
			return false
		}
		highest = max(highest, s[i])
	}
	blank := highest <= ' '
	validUTF8 := highest < utf8.RuneSelf || utf8.ValidString(s)
	return !blank && validUTF8 && !strings.HasPrefix(s, binaryMark)
}

// systemProperty reports whether the store, or RocketMQ up to 5.5, sets, removes or acts on a property. Stored headers depend
// on this list, so it must never change. A new property of the store must use one of the prefixes.
func systemProperty(name string) bool {
	switch name {
	case PropertyKeys, PropertyTags, PropertyWait, PropertyDelay, PropertyRetryTopic, PropertyRealTopic, PropertyRealQueueID,
		PropertyTransactionPrepared, PropertyProducerGroup, property.MinOffset, property.MaxOffset, property.BuyerID,
		property.OriginMessageID, property.TransferFlag, property.CorrectionFlag, property.MQ2Flag, property.ReconsumeTime,
		property.Region, property.TraceSwitch, PropertyUniqueKey, property.ExtendUniqueInfo, property.MaxReconsumeTimes,
		property.ConsumeStartTime, PropertyPreparedQueueOffset, PropertyTransactionCheckTimes, PropertyCheckImmunityTime,
		property.InstanceID, property.CorrelationID, property.ReplyToClient, property.ReplyTTL, property.ReplyArriveTime,
		property.PushReplyTime, PropertyCluster, property.MessageType, PropertyInnerNum, PropertyInnerBase, PropertyMultiDispatch,
		PropertyMultiQueueOffset, PropertyTransactionID, PropertyCRC32, property.StartDeliverTime,
		"1ST_POP_TIME", "BORN_TIMESTAMP", "DLQ_ORIGIN_MESSAGE_ID", "DLQ_ORIGIN_TOPIC", "DUP_INFO", "ORIGIN_GROUP", "POP_CK",
		"POP_CK_OFFSET", "POP_OWNER", "PROPERTY_FORWARD_QUEUE_ID", "REDIRECT", "TRACE_CONTEXT", "TRANS_OFFSET", "__BORNHOST",
		PropertyLiteTopic, PropertyOrderKey:
		return true
	}
	return hasAnyPrefix(name, "TIMER_", "_SYS_", "__RMQ.")
}
