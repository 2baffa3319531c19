package producer

import (
	"cmp"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// buildTrace sets up tracing if it is enabled. After an error, the producer runs without tracing.
func (p *Producer) buildTrace() {
	if !p.opts.Trace {
		return
	}
	p.tracer = p.opts.Dispatcher
	if p.tracer == nil {
		d, err := newDispatcher(&p.opts, p.client.Options(), p.group+"-PRODUCE")
		if err != nil {
			p.opts.Logger.Error("trace not set up", "group", p.group, "err", err)
			return
		}
		p.tracer = d
	}
	p.hooks = append(p.hooks, tracing{p})
}

// tracing is the hook that makes a trace record for each send.
type tracing struct{ p *Producer }

// BeforeSend implements SendHook.
func (tracing) BeforeSend(c *SendContext) error {
	c.tracedAt = time.Now().UnixMilli()
	return nil
}

// AfterSend implements SendHook. It hands the record to the dispatcher, unless the send is exempt from tracing.
func (t tracing) AfterSend(c *SendContext) error {
	if strings.HasPrefix(c.Topic, t.p.opts.TraceTopic) {
		return nil
	}
	failed := c.Result == nil && c.Err != nil && t.p.opts.TraceErrors
	brokerTraces := c.Result != nil && c.Result.TraceOn
	if !failed && !brokerTraces {
		return nil
	}
	r := trace.Record{
		Kind: trace.Pub, Time: c.tracedAt, Cost: time.Now().UnixMilli() - c.tracedAt, Group: c.Group, Topic: c.Topic, MessageID: c.MessageID,
		Tags: c.Message.Tag(), Keys: c.Message.Property(message.PropertyKeys), StoreHost: c.Broker, BodyLength: len(c.Body), Type: c.kind,
	}
	if c.Result != nil {
		r.Success, r.Region, r.OffsetID = c.Result.Status == OK, c.Result.Region, c.Result.OffsetID
	}
	t.p.tracer.Append(r) // the dispatcher counts discarded records
	return nil
}

// traceEnd completes and traces the record about the end of a message's transaction.
func (p *Producer) traceEnd(m *message.Message, state TransactionState, r trace.Record) {
	if p.tracer == nil {
		return
	}
	r.Kind, r.Time, r.Group, r.Type, r.State = trace.EndTransaction, time.Now().UnixMilli(), p.group, traces.Commit, state.String()
	r.Region = cmp.Or(m.Property(property.Region), trace.DefaultRegion)
	r.Tags, r.Keys = m.Tag(), m.Property(message.PropertyKeys)
	r.TransactionID = cmp.Or(r.TransactionID, r.MessageID)
	p.tracer.Append(r)
}
