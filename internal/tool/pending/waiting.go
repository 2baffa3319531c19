package pending

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Waiting tells whether single records of the [names.HoldingTopics] still wait. Unlike [List], it reads each kind of state only when
// a record needs it. A record whose state cannot be read counts as waiting; List reports the reason.
type Waiting struct {
	dir      *read.Dir
	removals *removal.Catalog
	finished map[string]func(*commitlog.Record) bool // by kind
}

// NewWaiting returns a Waiting for a store.
func NewWaiting(d *read.Dir) *Waiting {
	return &Waiting{dir: d, finished: map[string]func(*commitlog.Record) bool{}}
}

// Kind returns [Timer], [Delay] or [Transaction], or "" for a finished record. Timers must come in log order.
func (w *Waiting) Kind(ctx context.Context, r *read.LogRecord) string {
	kind := Transaction
	switch string(r.Topic) {
	case names.ScheduleTopic:
		kind = Delay
	case names.TimerTopic:
		if t, ok := timerindex.Parse(&r.Record); !ok || t.Recall || t.IsRevive() {
			return ""
		}
		kind = Timer
	}
	if w.removals == nil {
		w.removals, _ = removal.ReadCatalog(ctx, w.dir, finding.Ignore)
	}
	finished, known := w.finished[kind]
	if !known {
		finished = w.load(ctx, kind, r.PhysicalOffset)
		w.finished[kind] = finished
	}
	if _, removed := w.removals.RemovalOf(&r.Record); removed {
		return ""
	}
	if finished != nil && finished(&r.Record) {
		return ""
	}
	return kind
}

// load returns the test for the finished records of a kind from a physical offset on, or nil.
func (w *Waiting) load(ctx context.Context, kind string, from int64) (finished func(*commitlog.Record) bool) {
	var err error
	switch kind {
	case Timer:
		finished, err = timers.Finished(ctx, w.dir, from)
	case Delay:
		var delays config.DelayOffsets
		loadTable(w.dir, &delays, finding.Ignore)
		finished, err = timers.ApplyDeliveries(ctx, w.dir, &delays)
	default:
		var waiting map[int64]*transactions.History
		waiting, err = unfinishedTransactions(ctx, w.dir, finding.Ignore)
		finished = func(r *commitlog.Record) bool {
			h := waiting[r.PhysicalOffset]
			return h == nil || h.Outcome == transactions.Committed || h.Outcome == transactions.RolledBack
		}
	}
	if err != nil {
		return nil
	}
	return finished
}
