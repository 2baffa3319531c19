package producer

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/trace"
)

// Status describes how durably a message was stored.
type Status int

// With every status, the broker has stored the message. All but OK come with [ErrUnconfirmed].
const (
	// OK means that the broker met its configured durability.
	OK Status = iota
	// FlushDiskTimeout means that the message was not synced to disk in time.
	FlushDiskTimeout
	// FlushSlaveTimeout means that no slave confirmed the message in time.
	FlushSlaveTimeout
	// SlaveNotAvailable means that the broker has no slave to replicate to.
	SlaveNotAvailable
)

// String returns RocketMQ's name for the status.
func (s Status) String() string {
	switch s {
	case OK:
		return "SEND_OK"
	case FlushDiskTimeout:
		return "FLUSH_DISK_TIMEOUT"
	case FlushSlaveTimeout:
		return "FLUSH_SLAVE_TIMEOUT"
	case SlaveNotAvailable:
		return "SLAVE_NOT_AVAILABLE"
	}
	return fmt.Sprintf("Status(%d)", int(s))
}

// statusOf maps a response code to a status.
func statusOf(code int32) (s Status, stored bool) {
	switch code {
	case remoting.Success:
		return OK, true
	case remoting.FlushDiskTimeout:
		return FlushDiskTimeout, true
	case remoting.FlushSlaveTimeout:
		return FlushSlaveTimeout, true
	case remoting.SlaveNotAvailable:
		return SlaveNotAvailable, true
	}
	return 0, false
}

// isStored reports whether a response has the code of a stored message.
func isStored(resp *remoting.Command) bool {
	_, stored := statusOf(resp.Code)
	return stored
}

// isDropped reports whether RocketMQ has acknowledged a batch that exceeds a segment of its log. It has then stored none of
// the messages, and the ids of those that found no room have the physical offset 0.
func isDropped(resp *remoting.Command) bool {
	const zero = "0000000000000000"
	first, rest, _ := strings.Cut(resp.Fields.Get("msgId"), ",")
	return strings.HasSuffix(rest, zero) && !strings.HasSuffix(first, zero)
}

// Result describes a stored message.
type Result struct {
	Status Status
	// MessageID is the producer's unique id, and OffsetID is the broker's id. For a batch, both are comma-separated lists.
	MessageID, OffsetID string
	// Queue and QueueOffset locate the message, or the first message of a batch. For a prepared message, QueueOffset is its
	// position among the broker's prepared messages.
	Queue       Queue
	QueueOffset int64
	// TransactionID is the broker's id for a prepared message, usually the unique id or "".
	TransactionID string
	// Region is the broker's region. TraceOn is true if the broker wants sends traced.
	Region  string
	TraceOn bool
	// RecallHandle identifies a timed message in a request to recall it. Our broker and RocketMQ 5.3 set it.
	RecallHandle string
	// Broker is the address that answered.
	Broker string
}

// answer is the outcome of a try.
type answer struct {
	resp  *remoting.Command
	err   error
	at    time.Time // when it came; may be zero
	ready *[]task   // collects the sends that it completes, so that their callbacks are scheduled at once; may be nil
	// For a message that was stored as a part of a gathered batch:
	batch       *batchResult
	queueID     int32
	queueOffset int64
	offsetID    string
}

// batchResult is the result of a gathered batch.
type batchResult struct {
	Result
	namesIDs bool // each message's TransactionID is its unique id
}

// result returns the result of a message that the broker has stored.
func (a *answer) result(status Status, q Queue, addr, id string) (r Result, err error) {
	if a.batch == nil {
		r, err = readResult(a.resp, status, q, addr)
		r.MessageID = id
		return r, err
	}
	r = a.batch.Result
	if a.batch.namesIDs {
		r.TransactionID = id
	}
	r.MessageID, r.OffsetID, r.Queue.QueueID, r.QueueOffset = id, a.offsetID, a.queueID, a.queueOffset
	return r, nil
}

// readResult decodes the response to a send.
func readResult(resp *remoting.Command, status Status, q Queue, addr string) (Result, error) {
	f := resp.Fields.Reader()
	r := Result{
		Status: status, OffsetID: f.Text("msgId"), Queue: q, QueueOffset: f.Int64("queueOffset"),
		TransactionID: resp.Fields.Get("transactionId"), Region: cmp.Or(resp.Fields.Get("MSG_REGION"), trace.DefaultRegion),
		TraceOn: resp.Fields.Get("TRACE_ON") != "false", RecallHandle: resp.Fields.Get("recallHandle"), Broker: addr,
	}
	r.Queue.QueueID = f.Int32("queueId")
	if err := f.Err(); err != nil {
		return Result{}, fmt.Errorf("%w: broker %s: %w", errResponse, addr, err)
	}
	return r, nil
}
