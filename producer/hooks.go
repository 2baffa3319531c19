package producer

import (
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/message"
)

// Mode identifies a way to send.
type Mode int

// Sync waits for the response, Async passes it to a callback, and Oneway gets none.
const (
	Sync Mode = iota
	Async
	Oneway
)

// SendHook observes each send. A hook's errors and panics are logged and affect neither the send nor other hooks. Its
// methods may be called from many goroutines.
type SendHook interface {
	// BeforeSend is called once per send, after the first broker is chosen.
	BeforeSend(c *SendContext) error
	// AfterSend is called when the outcome is known, before any callback. A successful oneway send has no Result.
	AfterSend(c *SendContext) error
}

// SendContext describes a send to hooks.
type SendContext struct {
	// Group is the producer group.
	Group string
	// Message is the caller's message, or the first of a batch, and must not be modified. Topic includes the namespace.
	// MessageID is the unique id. Body is the body as sent, after compression or batching.
	Message   *message.Message
	Topic     string
	MessageID string
	Body      []byte
	Mode      Mode
	// Queue and Broker are the target of the last try.
	Queue  Queue
	Broker string
	// Began is the start time, Cost the duration and Tries the number of requests.
	Began time.Time
	Cost  time.Duration
	Tries int
	// Result is nil for failed and oneway sends. Err is the send's error. An unconfirmed send has both.
	Result *Result
	Err    error

	kind     int   // the Type of its trace record
	tracedAt int64 // when the tracing hook saw the send begin, Unix ms
}

// runHooks calls one method of each hook.
func (p *Producer) runHooks(when string, method func(SendHook, *SendContext) error, c *SendContext) {
	for _, h := range p.hooks {
		p.guard(h, when, func() error { return method(h, c) })
	}
}

func (p *Producer) guard(h SendHook, when string, f func() error) {
	defer func() {
		if v := recover(); v != nil {
			p.opts.Logger.Error("send hook", "hook", fmt.Sprintf("%T", h), "when", when, "err", fmt.Sprintf("panic: %v", v))
		}
	}()
	if err := f(); err != nil {
		p.opts.Logger.Warn("send hook", "hook", fmt.Sprintf("%T", h), "when", when, "err", err)
	}
}
