package consumer

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// tracer emits a trace record before and after each listener call.
type tracer struct {
	c  *Consumer
	to trace.Dispatcher
}

// before traces the start of a listener call, and returns a record for each traced message of the batch.
func (t *tracer) before(b *Batch) (records []trace.Record) {
	call := trace.Record{Kind: trace.SubBefore, Time: time.Now().UnixMilli(), Success: true, Group: t.c.opts.Group, RequestID: t.c.net.UniqueID()}
	for _, m := range b.Messages {
		if m.Property(property.TraceSwitch) == "false" { // the broker wants no trace
			continue
		}
		r := call
		r.Region, r.Topic, r.MessageID, r.OffsetID = m.Property(property.Region), m.Topic, m.ID(), m.OffsetID()
		r.Tags, r.Keys, r.StoreHost = m.Tag(), m.Property(message.PropertyKeys), m.StoreHost.String()
		r.BodyLength, r.RetryTimes = int(m.StoreSize), int(m.ReconsumeTimes)
		records = append(records, r)
	}
	if records != nil {
		t.to.Append(records...)
	}
	return records
}

// after traces the outcome of a listener call.
func (t *tracer) after(before []trace.Record, err error, took time.Duration) {
	if before == nil {
		return
	}
	code := 0
	switch {
	case errors.Is(err, ErrPanic):
		code = traces.CodeException
	case took >= t.c.opts.ConsumeTimeout:
		code = traces.CodeTimeout
	case err != nil:
		code = traces.CodeFailed
	}
	records := slices.Clone(before)
	for i := range records {
		r := &records[i]
		r.Kind, r.Success, r.Code, r.Cost = trace.SubAfter, err == nil, code, took.Milliseconds()/int64(len(records))
	}
	t.to.Append(records...)
}
