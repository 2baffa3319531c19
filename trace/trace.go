package trace

import (
	"context"
	"fmt"
	"strings"
)

// Topic is the default topic of trace messages.
const Topic = "RMQ_SYS_TRACE_TOPIC"

// DefaultRegion is used when a broker has no region.
const DefaultRegion = "DefaultRegion"

// Limits of one trace message in bytes: the largest body that a producer may send, and the most that its records may take.
const (
	MaxMessage = 128_000
	MaxRecords = MaxMessage - 10_000
)

// Kind is the kind of a context.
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

// MessageType is the kind of message that was sent. Its value is the ordinal of Java's MessageType.
type MessageType int

// The message types.
const (
	Normal MessageType = iota
	Half
	Commit
	Delay
)

// Codes of a SubAfter context. Their values are the ordinals of Java's ConsumeReturnType.
const (
	CodeSuccess   = 0
	CodeTimeout   = 1
	CodeException = 2
	CodeNull      = 3
	CodeFailed    = 4
)

// The outcomes of a transaction.
const (
	StateCommit   = "COMMIT_MESSAGE"
	StateRollback = "ROLLBACK_MESSAGE"
	StateUnknown  = "UNKNOW"
)

// Context is one trace record: about one send, one call of a listener, or the end of a transaction.
type Context struct {
	Kind Kind
	// Time is when it began, in milliseconds since 1970.
	Time int64
	// Region is the broker's region.
	Region string
	// Group is the producer group or consumer group.
	Group string
	// Cost is how long it took for each bean, in milliseconds.
	Cost    int64
	Success bool
	// RequestID connects SubBefore and SubAfter.
	RequestID string
	// Code is one of the codes of a SubAfter context.
	Code int
	// Beans are the messages. A send has one bean, even if it sends a batch.
	Beans []Bean
}

// Bean is the part of a context about one message.
type Bean struct {
	Topic, MessageID, OffsetID, Tags, Keys string
	// StoreHost is the broker's address. ClientHost is the address of the client that traces.
	StoreHost, ClientHost string
	// StoreTime is an estimate: the context's time plus half of its cost, in milliseconds since 1970. Records do not
	// contain it.
	StoreTime int64
	// BodyLength is the length of the body as sent, which may be compressed, in bytes.
	BodyLength int
	Type       MessageType
	RetryTimes int
	// TransactionID, State and FromCheck belong to EndTransaction.
	TransactionID, State string
	FromCheck            bool
}

// Keys yields the texts by which a trace message is found: the ids and keys of the context's messages.
func (c *Context) Keys(yield func(string) bool) {
	for i := range c.Beans {
		b := &c.Beans[i]
		for id := range strings.SplitSeq(b.MessageID, ",") { // the ids of a batch
			if id != "" && !yield(id) {
				return
			}
		}
		for key := range strings.SplitSeq(b.Keys, " ") { // other white space is part of a key
			if key != "" && !yield(key) {
				return
			}
		}
	}
}

// Dispatcher accepts contexts and sends them to the place where they are kept. Package producer has the asynchronous
// dispatcher; a test may have its own.
type Dispatcher interface {
	// Start starts sending, also what was appended before. A second call does nothing.
	Start(ctx context.Context) error
	// Append passes on a context, which must not be changed afterwards. It does not wait. It returns false if the context
	// was discarded.
	Append(c *Context) bool
	// Flush waits for a short time until appended contexts have been sent.
	Flush(ctx context.Context)
	// Shutdown flushes and stops. A second call does nothing. After Shutdown, Append discards contexts.
	Shutdown(ctx context.Context) error
}
