package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/ownfile"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// replayMemory limits the cache of recovery, in bytes.
const replayMemory = 32 << 20

// complete turns the fetched files into a store that was stopped cleanly.
func (r *restorer) complete(ctx context.Context) error {
	if err := r.detachMarker(); err != nil {
		return err
	}
	if r.state.LogEnd > r.end {
		if err := r.cut(ctx); err != nil {
			return err
		}
	}
	var mayWait bool
	err := r.withStore(ctx, func(s *rocketstore.Store) error {
		stats := s.Stats()
		mayWait = stats.Timers > 0 || stats.Stale
		return r.describe(s)
	})
	if refusal, ok := errors.AsType[*recovery.RefusedError](err); ok { // the original had that flaw too
		r.warnf("the files are restored, but recovery refuses them: %v", refusal)
		last := history.SpanOf(r.h.Between(r.start, r.end)).Time
		r.result.NeedsRepair = true
		r.result.LogStart, r.result.LogEnd = r.start, r.end
		r.result.Time = time.UnixMilli(min(last, r.until))
		if err := r.mendTimers(ctx); err != nil {
			r.warnf("RocketMQ's timer wheel is missing, so rebuild it after the repair: %v", err)
		}
		return r.recordRestore(ctx)
	} else if err != nil {
		return err
	}
	if err := r.addLaterTopics(ctx); err != nil {
		return err
	}
	if err := r.recordRestore(ctx); err != nil {
		return err
	}
	return r.completeTimers(ctx, mayWait)
}

// detachMarker removes from the store's marker what is true only of the original. Directories of the log would lead outside.
func (r *restorer) detachMarker() error {
	marker, err := ownfile.LoadMarker(r.to)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	marker.Log = nil
	if r.stateTime == 0 {
		marker.Clean = nil
	} else if marker.Clean != nil { // all that was uploaded was durable, so recovery must not take damage for a power cut
		marker.Clean.Dispatched = max(r.end, r.state.LogEnd)
		r.Store.Recovery.DelayLevels = marker.DelayLevels
	}
	if marker.Dialect == "3.1" { // without this folder, the files would pass for those of a later line
		if err := r.to.MkdirAll(layout.StateTable, dirPerm); err != nil {
			return err
		}
	}
	return ownfile.SaveMarker(r.to, marker)
}

// withStore opens the store so that it appends nothing.
func (r *restorer) withStore(ctx context.Context, use func(*rocketstore.Store) error) error {
	o := r.Store
	o.FS, o.HoldDelayed, o.Recovery.Progress, o.Recovery.ReplayMemory = r.to, true, r.Progress, replayMemory
	o.Wiring = assembly.Wiring{Guest: true, Restores: true}
	s, err := rocketstore.OpenContext(ctx, "", &o)
	if err != nil {
		return err
	}
	if report := s.Report(); report.CutBytes > 0 {
		r.result.NeedsRepair = true
		r.warnf("recovery has cut %d damaged bytes at offset %d; export reads the good records among them from the backup", report.CutBytes, report.TruncatedAt)
	}
	for _, w := range s.Report().Warnings {
		if text := w.Kind + ": " + w.Text; !slices.Contains(r.warnings, text) {
			r.warnf("%s", text)
		}
	}
	return errors.Join(use(s), s.Close(ctx))
}

// cut goes back from a later state. Only a repair cuts before damage, or if the earlier state has expired.
func (r *restorer) cut(ctx context.Context) error {
	err := r.withStore(ctx, func(s *rocketstore.Store) error { return s.Truncate(ctx, r.end) })
	if err == nil || ctx.Err() != nil {
		return err
	}
	if r.Mender == nil {
		return fmt.Errorf(`%w; this moment lies before the first state, so choose a later one, or use "storectl restore"`, err)
	}
	gone, err := r.Mender.Cut(ctx, r.to, r.end)
	for _, text := range gone {
		r.warnf("the backup has no earlier state, so the store lacks %s", text)
	}
	return err
}

// describe records which moment the store has reached.
func (r *restorer) describe(s *rocketstore.Store) error {
	r.result.LogStart, r.result.LogEnd = s.Bounds()
	last := s.Report().LastRecord
	if last < 0 {
		return nil
	}
	head, err := (*assembly.Store)(s).Reader().Peek(last)
	r.result.Time = time.UnixMilli(head.StoreTimestamp)
	return err
}

// addLaterTopics takes the settings of topics that are newer than the state from the next one. RocketMQ would not serve their
// messages, and retention would not know that they are compacted.
func (r *restorer) addLaterTopics(ctx context.Context) error {
	if r.state.LogEnd >= r.end {
		return nil
	}
	_, next, err := firstState(ctx, r.h, r.h.StatesIn(history.Span{From: r.end, To: r.run.To}), r.h.Owns)
	var table, later config.Topics
	if next != nil {
		_, err = config.Load(mappedfile.IOFS(newView(ctx, r.h, next, 0, 0)), &later)
	}
	if _, failure := config.Load(r.to, &table); err != nil || failure != nil {
		r.warnf("topics that are newer than the state may lack their settings: %v", cmp.Or(err, failure))
		return ctx.Err()
	}
	known := table.Table.Len()
	for name, topic := range later.Table.All() {
		queues, _ := r.to.ReadDir(layout.Queues + "/" + name) // none, if the topic has no message yet
		if _, ok := table.Table.Get(name); !ok && len(queues) > 0 {
			table.Table.Set(name, topic)
		}
	}
	if table.Table.Len() == known {
		return nil
	}
	table.Line = cmp.Or(table.Line, later.Line)
	if err := config.Save(r.to, &table); err != nil {
		return err
	}
	return r.withStore(ctx, r.describe) // fills the compaction logs
}
