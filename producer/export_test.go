package producer

import (
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// Dispatcher is the dispatcher for the trace topic.
type Dispatcher = dispatcher

// Discarded counts the dropped events.
func (d *dispatcher) Discarded() int64 { return d.discarded.Load() }

// TracingHook is the hook that a traced producer has.
func TracingHook(d trace.Dispatcher) SendHook {
	return tracing{&Producer{tracer: d, opts: Options{TraceTopic: trace.Topic}}}
}

// TakeReply passes a reply as the client instance does.
func TakeReply(p *Producer, m *message.Received) bool { return member{p}.TakeReply(m) }
