package trace

import (
	"context"
	"fmt"
)

// Topic is the default topic of trace messages.
const Topic = "RMQ_SYS_TRACE_TOPIC"

// DefaultRegion is used when a broker has no region.
const DefaultRegion = "DefaultRegion"

// Kind is the kind of a record.
type Kind int

// The kinds.
const (
	Pub Kind = iota
	SubBefore
	SubAfter
	EndTransaction
	Recall
)

func kindNames() [5]string {
	return [...]string{"Pub", "SubBefore", "SubAfter", "EndTransaction", "Recall"}
}

// String returns the name of the kind, as the records have it.
func (k Kind) String() string {
	if names := kindNames(); k >= 0 && int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("Kind(%d)", int(k))
}

// Record is one event of one message: a send, a call of a listener, a recall, or the end of a transaction.
// The package comment lists the fields of each kind.
type Record struct {
	Kind Kind
	// Time is when the event began, in milliseconds since 1970. Cost is how long it took for this message, in milliseconds.
	Time, Cost int64
	Success    bool
	// Region is the broker's region. Group is the producer group or consumer group.
	Region, Group string
	// These describe the message. The record of a batch has the ids of all its messages, separated by commas.
	Topic, MessageID, OffsetID, Tags, Keys string
	// StoreHost is the broker's address. ClientHost is the address of the client that traces.
	StoreHost, ClientHost string
	// BodyLength is the length of the body as sent, which may be compressed, in bytes.
	BodyLength int
	// Type is 0 for a normal message, 1 for a prepared one, 2 for the end of a transaction and 3 for a delayed message.
	Type int
	// RequestID connects SubBefore and SubAfter. RetryTimes counts the earlier deliveries.
	RequestID  string
	RetryTimes int
	// Code is the outcome of a listener: 0 for success, 1 for a timeout, 2 for a panic, 3 for no result and 4 for a failure.
	Code int
	// TransactionID, State and FromCheck belong to EndTransaction. State is COMMIT_MESSAGE, ROLLBACK_MESSAGE or UNKNOW.
	TransactionID, State string
	FromCheck            bool
}

// Dispatcher takes the records of a producer or consumer to the place where they are kept. producer.NewDispatcher returns
// one for the trace topic; a program may have its own.
type Dispatcher interface {
	// Start starts sending, also what was appended before. A second call does nothing.
	Start(ctx context.Context) error
	// Append passes on the records of one send or one call of a listener, which must not be changed afterwards. It does not
	// wait. It returns false if they were discarded.
	Append(records ...Record) bool
	// Shutdown sends what is left and stops. A second call does nothing. After Shutdown, Append discards records.
	Shutdown(ctx context.Context) error
}
