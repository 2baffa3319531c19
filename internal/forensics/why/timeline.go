package why

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// Event is something that happened to a message.
type Event struct {
	Time int64  `json:"time"` // ms since 1970
	What string `json:"what"` // "born", "stored", "sent", "consumed", …
	Text string `json:"text"`
	// File and Offset locate the record that shows the event.
	File   string `json:"file"`
	Offset int64  `json:"offset"`
}

// TraceOptions configure [Trace].
type TraceOptions struct {
	// Topic is the trace topic. Default RMQ_SYS_TRACE_TOPIC.
	Topic string
	// MaxScan is as in [find.Options]. It applies separately to the message and to its trace messages.
	MaxScan int64
}

// Trace returns the history of the message with an id or unique key, oldest event first. The events come from the
// message's records in all topics, from the end of its transaction, and from the trace topic. The result is empty
// for an unknown message. Trace reports any damage that it meets.
func Trace(ctx context.Context, d *read.Dir, id string, o TraceOptions, report func(finding.Finding)) ([]Event, error) {
	o.Topic = cmp.Or(o.Topic, trace.Topic)
	w := &tracer{dir: d, q: Request{ID: id, MaxScan: o.MaxScan}, why: &Result{Break: -1}, report: report}
	if err := w.locate(ctx); err != nil && !errors.Is(err, finding.ErrStop) {
		return nil, err
	}
	history, err := w.findTransaction(ctx)
	if err != nil {
		return nil, err
	}
	t := &timeline{dir: d}
	ids := []string{id}
	for i := range w.copies {
		r := &w.copies[i]
		batch, err := d.BatchOf(r)
		if err != nil {
			return nil, err
		}
		t.addRecord(r, batch)
		if unique := read.UniqueKey(r); unique != "" && !slices.Contains(ids, unique) {
			ids = append(ids, unique)
		}
	}
	if history != nil {
		t.addTransaction(w, history)
	}
	for _, id := range ids {
		if err := t.addTraces(ctx, id, o, report); err != nil {
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err // an interrupted search proves nothing
	}
	slices.SortStableFunc(t.events, func(a, b Event) int { return cmp.Compare(a.Time, b.Time) })
	return slices.Compact(t.events), nil
}

// timeline collects events.
type timeline struct {
	dir    *read.Dir
	events []Event
	born   bool
}

func (t *timeline) add(ms int64, what string, r *read.LogRecord, format string, args ...any) {
	file, offset := read.PlaceOf(r)
	t.events = append(t.events, Event{ms, what, fmt.Sprintf(format, args...), file, offset})
}

// addRecord adds the events of one record of the message.
func (t *timeline) addRecord(r *read.LogRecord, batch read.Batch) {
	if !t.born && r.BornTimestamp > 0 {
		t.born = true
		t.add(r.BornTimestamp, "born", r, "at %s", r.BornHost)
	}
	what, more := "stored", ""
	topic := string(r.Topic)
	switch {
	case names.OfHalves(topic), topic == names.GiveUpTopic:
		what, more = halfEvent(r)
	case topic == names.ScheduleTopic:
		what, more = "delayed", ", level "+string(message.Lookup(r.Properties, message.PropertyDelay))+" for "+string(message.Lookup(r.Properties, message.PropertyRealTopic))
	case topic == names.TimerTopic:
		what = "given to the timer"
		if timer, _ := timerindex.Parse(&r.Record); timer.Recall {
			what = "timer cancelled"
		}
	case strings.HasPrefix(topic, names.RetryPrefix):
		what, more = "retried", fmt.Sprintf(", retry %d", r.ReconsumeTimes)
	case strings.HasPrefix(topic, names.DeadLetterPrefix):
		what, more = "given up", fmt.Sprintf(", after %d attempts", r.ReconsumeTimes)
	case r.SysFlag.Transaction() == message.FlagPrepared:
		what = "prepared"
	case r.SysFlag.Transaction() == message.FlagCommit:
		what = "committed"
	case r.SysFlag.Transaction() == message.FlagRollback:
		what = "rolled back"
	}
	if batch != (read.Batch{}) {
		more += ", in the " + batch.String()
	}
	if r.Damaged != "" {
		more += "; its bytes do not match its CRC"
	}
	t.add(r.StoreTimestamp, what, r, "%s%s, on %s", archived.Describe(&r.Record), more, r.StoreHost)
}

// addTraces adds the events from the trace topic.
func (t *timeline) addTraces(ctx context.Context, id string, o TraceOptions, report func(finding.Finding)) error {
	for r, err := range find.Anywhere(ctx, t.dir, find.Filter{Topic: o.Topic, Key: id}, find.Options{MaxScan: o.MaxScan}, report) {
		if err != nil {
			return err
		}
		body, err := read.PlainBody(&r.Record)
		if err != nil {
			report(r.Finding(finding.BadFile, finding.Warning, "trace message: %v", err))
			continue
		}
		for c, err := range trace.Decode(body) {
			if err != nil {
				report(r.Finding(finding.BadFile, finding.Warning, "%v", err))
				continue
			}
			if traces.IsAbout(&c, id) {
				t.addTrace(&r, &c)
			}
		}
	}
	return nil
}

// addTrace adds the event of one trace entry.
func (t *timeline) addTrace(r *read.LogRecord, c *trace.Record) {
	outcome := "failure"
	if c.Success {
		outcome = "success"
	}
	switch c.Kind {
	case trace.Pub:
		t.add(c.Time, "sent", r, "by group %s to %s on %s, %d bytes, %d ms, %s", c.Group, c.Topic, c.StoreHost, c.BodyLength, c.Cost, outcome)
	case trace.SubBefore:
		t.add(c.Time, "consuming", r, "group %s, attempt %d, request %s", c.Group, c.RetryTimes+1, c.RequestID)
	case trace.SubAfter:
		ms := c.Time
		if ms == 0 {
			ms = r.BornTimestamp // older clients omit the time
		}
		t.add(ms, "consumed", r, "%s, %d ms, request %s", outcome, c.Cost, c.RequestID)
	case trace.EndTransaction:
		t.add(c.Time, "transaction", r, "group %s says %s, asked: %v", c.Group, c.State, c.FromCheck)
	case trace.Recall:
		t.add(c.Time, "recalled", r, "by group %s, %s", c.Group, outcome)
	}
}
