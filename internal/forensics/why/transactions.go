package why

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/message"
)

const endStep = "end of the transaction"

// findTransaction returns the history of the message's transaction, or nil. It adds the records of that to w.copies, except op messages.
func (w *tracer) findTransaction(ctx context.Context) (*transactions.History, error) {
	var part *read.LogRecord
	for i := range w.copies { // a producer may use a unique key again, so the last one counts unless the request names a record
		if r := &w.copies[i]; transactions.IsPart(r) && (part == nil || !w.isRequested(part)) {
			part = r
		}
	}
	if part == nil {
		return nil, nil
	}
	h, err := transactions.Of(ctx, w.dir, part, w.q.MaxScan)
	if h == nil || err != nil {
		return nil, err
	}
	for _, e := range h.Events {
		if r, ok := w.recordOf(e.At); ok && transactions.IsPart(r) {
			w.keep(r)
		}
	}
	return h, nil
}

// recordOf returns the record at a physical offset. A running store may have deleted it.
func (w *tracer) recordOf(at int64) (*read.LogRecord, bool) {
	r, ok, _ := w.dir.RecordAt(at, finding.Ignore)
	return &r, ok
}

// followTransaction adds the steps for the history of the message's transaction.
func (w *tracer) followTransaction(ctx context.Context) error {
	h, err := w.findTransaction(ctx)
	if h == nil {
		return err
	}
	r, ok := w.recordOf(h.At)
	if !ok {
		return nil
	}
	group := string(message.Lookup(r.Properties, message.PropertyProducerGroup))
	topic, queue, _ := read.Destination(&r.Record)
	switch {
	case !h.Half:
		_ = w.stepAt(r, "prepared message", StepOK, "%s, number %d in the state table, producer group %q", archived.Describe(&r.Record), r.QueueOffset, group)
	case h.Checks > 0:
		_ = w.stepAt(r, "half message", StepOK, "%s, for %s/%d, producer group %q, the producer was asked %d times", archived.Describe(&r.Record), topic, queue, group, h.Checks)
	default:
		_ = w.stepAt(r, "half message", StepOK, "%s, for %s/%d, producer group %q", archived.Describe(&r.Record), topic, queue, group)
	}
	if commit := w.archivedCommit(h); commit != nil {
		return w.stepAt(commit, endStep, StepOK, "committed: %s", archived.Describe(&commit.Record))
	}
	if h.Outcome != transactions.Committed && names.HasRealTopic(topic) {
		return w.stepAt(r, endStep, StepBroken, "the half message does not name its topic")
	}
	if h.Outcome != transactions.Committed {
		return w.tellUndelivered(h, r, group)
	}
	state := StepNote
	for _, e := range h.Endings() {
		if e.Kind == transactions.Commit && !slices.ContainsFunc(w.why.Steps, func(s Step) bool { return s.What == endStep && s.State == StepOK }) {
			state = StepOK
		}
		if end, ok := w.recordOf(e.At); ok {
			_ = w.stepAt(end, endStep, state, "%s", e.Text)
		}
		state = StepNote
	}
	if h.Reason.Text != "" {
		return w.step("check", StepNote, h.Reason.File, h.Reason.Offset, "%s", h.Reason.Text)
	}
	return nil
}

// archivedCommit returns the commit of a half message that only an archive has, or nil.
func (w *tracer) archivedCommit(h *transactions.History) *read.LogRecord {
	for i := range w.copies {
		r := &w.copies[i]
		isCommit, isUndone := r.Archive != "" && !read.IsTransit(string(r.Topic)), h.Open && w.mayBeUndone(r)
		if h.Half && h.Outcome != transactions.Committed && isCommit && !isUndone {
			return r
		}
	}
	return nil
}

// tellUndelivered adds the last step of a transaction without a commit. r is its newest message.
func (w *tracer) tellUndelivered(h *transactions.History, r *read.LogRecord, group string) error {
	state, text := StepBroken, h.String()
	if h.Open {
		state = StepWaiting
	}
	if h.Outcome == transactions.Undecided {
		text = fmt.Sprintf("open since %s: the producer group %q has not answered", finding.Time(h.Events[0].Time), group)
		if h.Reason.Text != "" {
			text += "; " + h.Reason.Text
		}
	}
	if h.Reason.File != "" {
		return w.step(endStep, state, h.Reason.File, h.Reason.Offset, "%s", text)
	}
	if last, ok := w.recordOf(h.Events[len(h.Events)-1].At); ok {
		r = last
	}
	return w.stepAt(r, endStep, state, "%s", text)
}

// addTransaction adds the events that the message's own records do not show: the op messages, and the broker's view.
func (t *timeline) addTransaction(w *tracer, h *transactions.History) {
	for _, e := range h.Events {
		op, ok := w.recordOf(e.At)
		if !ok || transactions.IsPart(op) {
			continue
		}
		what := "transaction ended"
		if e.Kind == transactions.Rollback {
			what = "rolled back"
		}
		t.add(e.Time, what, op, "by the op message %s", archived.Describe(&op.Record))
	}
	if h.Reason.Text != "" {
		t.events = append(t.events, Event{h.Events[len(h.Events)-1].Time, "transaction", h.Reason.Text, h.Reason.File, h.Reason.Offset})
	}
}

// halfEvent names the event of a half message.
func halfEvent(r *read.LogRecord) (what, more string) {
	if checks := message.Lookup(r.Properties, message.PropertyTransactionCheckTimes); len(checks) > 0 {
		more = ", check " + string(checks)
	}
	if string(r.Topic) == names.GiveUpTopic {
		return "given up", more
	}
	return "half message stored", more
}
