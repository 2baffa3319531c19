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

// WhyStep is one step on the way of a message to its consumers. See [why.Step] for its fields.
type WhyStep = why.Step

// Why traces a message to its consumers, as far as the store shows it. See [why.Result] for its fields.
type Why = why.Result

// WhyRequest selects a message by id or by queue position. See [why.Request] for its fields.
type WhyRequest = why.Request

// Why traces a message from its record to its consumers. The steps are batch, transaction, removal, delay, record, queue unit, tags
// code, topic and group settings, group offset and retries. Why reports any damage that it meets. It returns an
// error and no result if something could not be read.
func (d *Dir) Why(ctx context.Context, q WhyRequest, report func(Finding)) (*Why, error) {
	return why.Run(ctx, d.configured(), q, report)
}

// Event is something that happened to a message. See [why.Event] for its fields.
type Event = why.Event

// TraceOptions configure [Dir.Trace]. See [why.TraceOptions] for its fields.
type TraceOptions = why.TraceOptions

// Trace returns the history of the message with an id or unique key, oldest event first. The events come from the
// message's records in all topics, from the end of its transaction, and from the trace topic. The result is empty
// for an unknown message. Trace reports any damage that it meets.
func (d *Dir) Trace(ctx context.Context, id string, o TraceOptions, report func(Finding)) ([]Event, error) {
	return why.Trace(ctx, d.configured(), id, o, report)
}
