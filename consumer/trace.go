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

// traceBefore traces the start of a listener call, and returns a record for each traced message of the batch.
func (c *Consumer) traceBefore(b *Batch) (records []trace.Record) {
	if c.opts.Trace == nil {
		return nil
	}
	call := trace.Record{Kind: trace.SubBefore, Time: time.Now().UnixMilli(), Success: true, Group: c.opts.Group, RequestID: c.net.UniqueID()}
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
		c.opts.Trace.Append(records...)
	}
	return records
}

// traceAfter traces the outcome of a listener call.
func (c *Consumer) traceAfter(before []trace.Record, err error, took time.Duration) {
	if before == nil {
		return
	}
	code := 0
	switch {
	case errors.Is(err, ErrPanic):
		code = traces.CodeException
	case took >= c.opts.ConsumeTimeout:
		code = traces.CodeTimeout
	case err != nil:
		code = traces.CodeFailed
	}
	records := slices.Clone(before)
	for i := range records {
		r := &records[i]
		r.Kind, r.Success, r.Code, r.Cost = trace.SubAfter, err == nil, code, took.Milliseconds()/int64(len(records))
	}
	c.opts.Trace.Append(records...)
}
