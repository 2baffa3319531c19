package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// tracer emits a trace record before and after each listener call.
type tracer struct {
	c  *Consumer
	to trace.Dispatcher
}

// Brokers set these properties to enable tracing and to name their region.
const (
	propertyTraceOn = "TRACE_ON"
	propertyRegion  = "MSG_REGION"
)

// before traces the start of a listener call. It returns nil if no message in the batch is traced.
func (t *tracer) before(b *Batch) *trace.Context {
	note := &trace.Context{Kind: trace.SubBefore, Group: t.c.opts.Group}
	for _, m := range b.Messages {
		if on, _ := m.Properties.Get(propertyTraceOn); on == "false" {
			continue
		}
		keys, _ := m.Properties.Get(message.PropertyKeys)
		note.Region, _ = m.Properties.Get(propertyRegion)
		note.Beans = append(note.Beans, trace.Bean{
			Topic: m.Topic, MessageID: m.ID(), OffsetID: m.OffsetID(), Tags: m.Tag(), Keys: keys, StoreHost: m.StoreHost.String(),
			StoreTime: m.StoreTimestamp, BodyLength: int(m.StoreSize), RetryTimes: int(m.ReconsumeTimes),
		})
	}
	if len(note.Beans) == 0 {
		return nil
	}
	note.RequestID, note.Time, note.Success = t.c.net.UniqueID(), time.Now().UnixMilli(), true
	t.to.Append(note)
	return note
}

// after traces the outcome of a listener call.
func (t *tracer) after(before *trace.Context, err error, took time.Duration) {
	if before == nil {
		return
	}
	note := *before
	note.Kind, note.Success = trace.SubAfter, err == nil
	note.Cost = took.Milliseconds() / int64(len(note.Beans))
	switch {
	case errors.Is(err, ErrPanic):
		note.Code = trace.CodeException
	case took >= t.c.opts.ConsumeTimeout:
		note.Code = trace.CodeTimeout
	case err != nil:
		note.Code = trace.CodeFailed
	}
	t.to.Append(&note)
}

// close flushes and stops the dispatcher.
func (t *tracer) close(ctx context.Context) error { return t.to.Shutdown(ctx) }
