package pending

import (
	"bytes"
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// state is what the first pass learns.
type state struct {
	*Tables
	removals *removal.Catalog
	deriver  *derive.Deriver
	deleted  func(*commitlog.Record) bool // by RocketMQ, with its topic

	span            read.LogRange // holds all items
	end             int64         // physical offset after the last record
	delayed         bool          // the log has waiting delayed messages
	delayFinished   func(*commitlog.Record) bool
	timerFinished   func(*commitlog.Record) bool // nil until the first timer
	hasTransactions bool
	transactions    map[int64]*transactions.History // the open and given-up ones, by physical offset

	hasJobRecords bool // the log has marks, check points or acknowledgements
	jobs          *pops.State
	popped        map[string]map[position]map[string]*pops.Job // by topic, position and group
}

func (l *lister) readState(ctx context.Context) (err error) {
	l.state = state{
		Tables: LoadTables(l.dir, l.report),
		jobs:   new(pops.State), popped: map[string]map[position]map[string]*pops.Job{},
	}
	deleted := l.dir.Deleted(l.report).Has
	l.deleted = func(r *commitlog.Record) bool { return deleted(ctx, r) }
	var delays config.DelayOffsets
	loadTable(l.dir, &delays, l.report)
	if l.delayFinished, err = timers.ApplyDeliveries(ctx, l.dir, &delays); err != nil {
		return err
	}
	if err := l.dir.ApplyBatchOffsets(ctx, &l.Offsets); err != nil {
		return err
	}
	if l.removals, err = removal.ReadCatalog(ctx, l.dir, l.report); err != nil {
		return err
	}
	if err := l.dir.EachServed(ctx, l.dir.Log(ctx, read.LogRange{}, l.report), func(r *read.LogRecord) error { l.survey(ctx, r); return nil }); err != nil {
		return err
	}
	needsRedrives := l.query.wants(Dead) && l.hasJobRecords
	if l.query.wants(Unacknowledged, Retrying, Retry) || needsRedrives {
		l.collectPops(ctx)
	}
	if len(l.popped) > 0 {
		l.span = read.LogRange{To: l.end}
	}
	if !l.hasTransactions || !l.query.wants(Transaction, GivenUp) {
		return ctx.Err()
	}
	if l.transactions, err = unfinishedTransactions(ctx, l.dir, l.report); err != nil {
		return err
	}
	for at := range l.transactions {
		l.include(at)
	}
	return ctx.Err()
}

// include makes the second pass read the record at a physical offset.
func (s *state) include(at int64) {
	if s.span.To == 0 {
		s.span.From = at
	}
	s.span = read.LogRange{From: min(s.span.From, at), To: max(s.span.To, at+1)}
}

// survey takes in one record of the first pass.
func (l *lister) survey(ctx context.Context, r *read.LogRecord) {
	l.end = r.PhysicalOffset + int64(r.Size)
	l.hasTransactions = l.hasTransactions || transactions.IsPart(r)
	switch topic := r.Topic; {
	case !r.SysFlag.Queued():
	case string(topic) == names.ScheduleTopic:
		if !l.delayFinished(&r.Record) {
			l.delayed = true
			l.include(r.PhysicalOffset)
		}
	case string(topic) == names.TimerTopic:
		l.surveyTimer(ctx, r)
	case string(topic) == names.JobsTopic, bytes.HasPrefix(topic, []byte(names.RevivePrefix)):
		l.hasJobRecords = true
	case names.OfGroup(topic):
		l.include(r.PhysicalOffset)
	}
}

func (l *lister) surveyTimer(ctx context.Context, r *read.LogRecord) {
	t, valid := timerindex.Parse(&r.Record)
	if t.IsRevive() {
		l.hasJobRecords = true
	}
	if t.IsRevive() || !l.query.wants(Timer, Retry) {
		return
	}
	if l.timerFinished == nil {
		var err error
		if l.timerFinished, err = timers.Finished(ctx, l.dir, r.PhysicalOffset); err != nil {
			l.timerFinished = func(*commitlog.Record) bool { return true }
			if ctx.Err() == nil {
				l.report(unreadable(r.File, "timers are missing from the list", err))
			}
		}
	}
	switch {
	case l.timerFinished(&r.Record):
	case !valid:
		l.report(r.Finding(finding.Unreadable, finding.Error, "a record of %s is ignored, so the list may be wrong: it has no valid delivery time", r.Topic))
	default:
		l.include(r.PhysicalOffset)
	}
}
