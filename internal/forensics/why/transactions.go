package why

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// followPrepared links a 3.1 prepared message with the record that ends its transaction, in either direction.
func (w *tracer) followPrepared(ctx context.Context) error {
	for i := range w.copies {
		r := w.copies[i]
		switch r.SysFlag.Transaction() {
		case message.FlagPrepared:
			return w.findOutcome(ctx, &r)
		case message.FlagCommit:
			if p, ok, err := w.dir.RecordAt(r.PreparedTransactionOffset, finding.Ignore); err == nil && ok && p.SysFlag.Transaction() == message.FlagPrepared {
				_ = w.stepAt(&p, "prepared message", StepOK, "%s, committed by the record at %d", archived.Describe(&p.Record), r.PhysicalOffset)
			}
		}
	}
	return nil
}

// findOutcome looks for the commit or rollback of a 3.1 prepared message.
func (w *tracer) findOutcome(ctx context.Context, r *read.LogRecord) error {
	group := string(message.Lookup(r.Properties, message.PropertyProducerGroup))
	_ = w.stepAt(r, "prepared message", StepOK, "%s, number %d in the state table, producer group %q", archived.Describe(&r.Record), r.QueueOffset, group)
	for e, err := range w.dir.Log(ctx, read.LogRange{From: r.PhysicalOffset + int64(r.Size)}, w.report) {
		if err != nil {
			return err
		}
		kind := e.SysFlag.Transaction()
		isOutcome := kind == message.FlagCommit || kind == message.FlagRollback
		if !isOutcome || e.PreparedTransactionOffset != r.PhysicalOffset {
			continue
		}
		if kind == message.FlagRollback {
			return w.stepAt(&e, "end of the transaction", StepBroken, "rolled back by the record at %d", e.PhysicalOffset)
		}
		w.keep(&e)
		return w.stepAt(&e, "end of the transaction", StepOK, "committed by the record at %d", e.PhysicalOffset)
	}
	for s, err := range transactions.StateTable(ctx, w.dir, finding.Ignore) {
		if err != nil {
			return err
		}
		if s.CommitOffset != r.PhysicalOffset || transactions.IsFiller(&s, r.QueueOffset) {
			continue
		}
		if s.State != txstate.Prepared {
			return w.step("end of the transaction", StepBroken, s.File, s.Offset+20, "the state table says %s, but no record in the log ends the transaction", s.State)
		}
		return w.step("end of the transaction", StepWaiting, s.File, s.Offset+20, "open: the producer group %q has not answered", group)
	}
	return w.stepAt(r, "end of the transaction", StepBroken, "the transaction is open but missing from the state table: the broker will never ask the producer")
}

// followHalf follows a half message of 4.x.
func (w *tracer) followHalf(ctx context.Context) error {
	var h, committed *read.LogRecord
	for i := range w.copies {
		r := &w.copies[i]
		switch {
		case names.OfHalves(string(r.Topic)):
			h = r
		case h != nil && !read.IsTransit(string(r.Topic)), r.SysFlag.Transaction() == message.FlagCommit:
			committed = r
		}
	}
	if h == nil {
		return nil
	}
	if committed == nil && message.Lookup(h.Properties, message.PropertyUniqueKey) == nil {
		var err error
		if h, committed, err = w.followKeyless(ctx, h); err != nil {
			return err
		}
	}
	t := transactions.OfHalf(h)
	checks := message.Lookup(h.Properties, message.PropertyTransactionCheckTimes)
	remark := ""
	if len(checks) > 0 {
		remark = ", the producer was asked " + string(checks) + " times"
	}
	_ = w.stepAt(h, "half message", StepOK, "%s, for %s/%d, producer group %q%s", archived.Describe(&h.Record), t.Topic, t.QueueID, t.Group, remark)
	arrived := func() error {
		return w.stepAt(committed, "end of the transaction", StepOK, "committed: %s", archived.Describe(&committed.Record))
	}
	if committed != nil && !w.mayBeUndone(committed) {
		return arrived()
	}
	if string(message.Lookup(h.Properties, message.PropertyRealTopic)) == "" {
		return w.stepAt(h, "end of the transaction", StepBroken, "the half message does not name its topic")
	}
	op, err := w.findOp(ctx, h)
	if err != nil {
		return err
	}
	progress, _ := w.Offsets.At(string(h.Topic), names.TransactionGroup, h.QueueID)
	switch passed := h.QueueOffset < progress; {
	case committed != nil && (op != nil || passed):
		return arrived()
	case op != nil:
		return w.stepAt(op, "end of the transaction", StepBroken, "rolled back or abandoned: the op message %s ends it, and the topic has no record of it", archived.Describe(&op.Record))
	case passed:
		return w.step("end of the transaction", StepBroken, w.Offsets.File(), 0, "ended: the half messages before %d are finished, and there is no record of it in the topic", progress)
	}
	return w.stepAt(h, "end of the transaction", StepWaiting, "open since %s: the producer group %q has not answered", finding.Time(h.StoreTimestamp), t.Group)
}

// followKeyless searches the log for the last copy and the commit of a half message that has no key to search by.
func (w *tracer) followKeyless(ctx context.Context, h *read.LogRecord) (last, commit *read.LogRecord, _ error) {
	open, first := halves.NewSet(), halves.Of(&h.Record)
	open.Add(new(first))
	commit, err := w.findInLog(ctx, h, func(r *read.LogRecord) bool {
		if !halves.Is(&r.Record) {
			return r.SysFlag.Transaction() == message.FlagCommit && open.OutcomeOf(&r.Record) != nil
		}
		if later := halves.Of(&r.Record); later.Key == first.Key {
			open.Add(&later)
			h = new(read.Clone(r))
		}
		return false
	})
	if commit != nil {
		w.keep(commit)
	}
	return h, commit, err
}

// findOp finds the op message that ends a half message. It uses the op queue, or the log if that queue is missing.
func (w *tracer) findOp(ctx context.Context, h *read.LogRecord) (*read.LogRecord, error) {
	topic, ends := halves.OpOf(&h.Record)
	found := func(r *read.LogRecord) bool { return ends(&r.Record) }
	if read.IsKept(h) { // the op message may be kept too
		return w.findInLog(ctx, h, found)
	}
	l := w.dir.RecordReader()
	defer l.Close()
	queued := false
	for u, err := range w.dir.Queues(ctx, read.QueueFilter{Topic: topic}, finding.Ignore) {
		if err != nil {
			return nil, err
		}
		queued = true
		if u.IsFiller() {
			continue
		}
		r, ok, err := l.Read(u.PhysicalOffset, finding.Ignore)
		if err != nil {
			return nil, err
		}
		if ok && r.Damaged == "" && found(&r) {
			return &r, nil
		}
	}
	if queued {
		return nil, nil
	}
	return w.findInLog(ctx, h, found)
}
