package remote

import (
	"fmt"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// sendField identifies a header field. The order follows the one-letter names of version 2.
type sendField int

const (
	sendGroup sendField = iota
	sendTopic
	sendDefaultTopic
	sendDefaultQueues
	sendQueueID
	sendSysFlag
	sendBorn
	sendFlag
	sendProperties
	sendReconsumeTimes
	sendUnitMode
	sendMaxReconsumeTimes
	sendBatch
	sendFieldCount
)

// longName returns the field's name in version 1.
func (f sendField) longName() string {
	return [...]string{
		"producerGroup", "topic", "defaultTopic", "defaultTopicQueueNums", "queueId", "sysFlag", "bornTimestamp", "flag", "properties",
		"reconsumeTimes", "unitMode", "maxReconsumeTimes", "batch",
	}[f]
}

// isLong reports whether a request code uses the names of version 1.
func isLong(code int32) bool {
	return code == remoting.SendMessage || code == remoting.SendReplyMessage
}

// nameIn returns the field's name for a request code.
func (f sendField) nameIn(code int32) string {
	if isLong(code) {
		return f.longName()
	}
	return "abcdefghijklm"[f : f+1]
}

// sendHeader indexes a request's fields in one pass. It keeps the first error.
type sendHeader struct {
	code   int32
	values [sendFieldCount]string
	there  [sendFieldCount]bool
	err    error
}

func (h *sendHeader) pick(req *remoting.Command) {
	h.code = req.Code
	long := isLong(req.Code)
	for i := range req.Fields { // the last of duplicate fields wins
		name := req.Fields[i].Name
		var f sendField
		switch {
		case long:
			f = longField(name)
		case len(name) == 1:
			f = sendField(name[0]) - 'a'
		default:
			continue
		}
		if f >= 0 && f < sendFieldCount {
			h.values[f], h.there[f] = req.Fields[i].Value, true
		}
	}
}

// longField returns the field with a version 1 name, or sendFieldCount.
func longField(name string) sendField {
	for f := range sendFieldCount {
		if f.longName() == name {
			return f
		}
	}
	return sendFieldCount
}

func (h *sendHeader) fail(f sendField, text string) {
	if h.err == nil {
		h.err = fmt.Errorf("%w: %s %s", remoting.ErrField, f.nameIn(h.code), text)
	}
}

func (h *sendHeader) text(f sendField) string {
	if !h.there[f] {
		h.fail(f, "is missing")
	}
	return h.values[f]
}

func (h *sendHeader) number(f sendField, bits int) int64 {
	v := h.text(f)
	n, err := strconv.ParseInt(v, 10, bits)
	if err != nil {
		h.fail(f, "is not a number: "+strconv.Quote(v))
	}
	return n
}

func (h *sendHeader) int32(f sendField) int32 { return int32(h.number(f, 32)) }

// optional reads a number that may be absent or empty.
func (h *sendHeader) optional(f sendField, absent int32) int32 {
	if h.values[f] == "" {
		return absent
	}
	return h.int32(f)
}

func (h *sendHeader) isBatch() bool {
	return h.values[sendBatch] == "true" || h.code == remoting.SendBatchMessage || h.code == remoting.SendSpreadBatch
}

// readSend decodes a send or a reply. An error matches remoting.ErrField.
func readSend(req *remoting.Command) (core.SendRequest, error) {
	var h sendHeader
	h.pick(req)
	s := core.SendRequest{
		Group: h.text(sendGroup), Topic: h.text(sendTopic), DefaultTopic: h.text(sendDefaultTopic), DefaultQueues: h.int32(sendDefaultQueues),
		QueueID: h.int32(sendQueueID), SysFlag: message.SysFlag(h.int32(sendSysFlag)), Born: h.number(sendBorn, 64), Flag: h.int32(sendFlag),
		Properties:     message.Properties(h.values[sendProperties]),
		ReconsumeTimes: h.optional(sendReconsumeTimes, 0), MaxRetries: h.optional(sendMaxReconsumeTimes, -1),
		Body: req.Body, Batch: h.isBatch(), Spread: req.Code == remoting.SendSpreadBatch,
	}
	if req.Version < remoting.Version349 {
		s.MaxRetries = -1
	}
	return s, h.err
}
