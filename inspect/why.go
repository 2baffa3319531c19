package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/why"
)

// StepState is the outcome of one step on a message's way to its consumers.
type StepState = why.StepState

// The states.
const (
	StepOK      StepState = why.StepOK      // the message passed the step
	StepWaiting StepState = why.StepWaiting // the message may still pass the step
	StepBroken  StepState = why.StepBroken  // the message cannot pass the step
	StepNote    StepState = why.StepNote    // additional information
)

// WhyStep is one step on the way of a message to its consumers.
//
// Its fields:
//
//	What  string // "record", "queue unit", "delay", …
//	State StepState
//	// File and Offset locate the evidence. File is empty if there is none.
//	File   string
//	Offset int64
//	Text   string
type WhyStep = why.Step

// Why traces a message to its consumers, as far as the store shows it.
//
// Its fields:
//
//	Steps []WhyStep
//	// Break is the index of the first step that the message did not pass, or -1 if it was delivered.
//	Break int
//	// At is the time of the inspection in ms. A running broker may have progressed since.
//	At int64
type Why = why.Result

// WhyRequest selects a message by id or by queue position.
//
// Its fields:
//
//	ID          string // offset message id or unique key; empty selects by position
//	Topic       string
//	QueueID     int32
//	QueueOffset int64
//	// Group is the consumer group to trace. Empty means every group with a stored offset for the queue.
//	Group string
//	// MaxScan is as in [find.Options].
//	MaxScan int64
//	// DelayLevels is the broker's messageDelayLevel. Empty means the line's default.
//	DelayLevels string
//	// Now is the time in ms that delivery times are compared with. 0 means the current time.
//	Now int64
type WhyRequest = why.Request

// Why shows what keeps a message from its consumers now, while [Dir.Trace] returns its history. The steps are batch, transaction,
// removal, delay, record, queue unit, tags code, topic and group settings, group offset and retries. Why reports any damage that
// it meets. It returns an error and no result if something could not be read.
func (d *Dir) Why(ctx context.Context, q WhyRequest, report func(Finding)) (*Why, error) {
	return why.Run(ctx, d.configured(), q, report)
}

// Event is something that happened to a message.
//
// Its fields:
//
//	Time int64  // ms since 1970
//	What string // "born", "stored", "sent", "consumed", …
//	Text string
//	// File and Offset locate the record that shows the event.
//	File   string
//	Offset int64
type Event = why.Event

// TraceOptions configure [Dir.Trace].
//
// Its fields:
//
//	// Topic is the trace topic. Default RMQ_SYS_TRACE_TOPIC.
//	Topic string
//	// MaxScan is as in [find.Options]. It applies separately to the message and to its trace messages.
//	MaxScan int64
type TraceOptions = why.TraceOptions

// Trace returns the history of the message with an id or unique key, oldest event first. The events come from the
// message's records in all topics, from the end of its transaction, and from the trace topic. The result is empty
// for an unknown message. Trace reports any damage that it meets.
func (d *Dir) Trace(ctx context.Context, id string, o TraceOptions, report func(Finding)) ([]Event, error) {
	return why.Trace(ctx, d.configured(), id, o, report)
}
