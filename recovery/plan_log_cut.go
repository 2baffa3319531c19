package recovery

import (
	"context"
	"fmt"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// cutsByChoice reports whether good records are cut because OnDamage says so.
func (p *logPlanner) cutsByChoice() bool {
	cutsGoodRecords := p.d.keep.Records > 0 || p.d.batch != nil
	return cutsGoodRecords && p.opts.OnDamage == CutAndKeep
}

// keepPlaceOfDamage plans a filler instead of the damaged record at which a cut takes all that retention has left. A log
// without a record would forget its offsets, and the next opening would refuse the queues.
func (p *logPlanner) keepPlaceOfDamage() {
	d := p.d
	if !p.cutsAll || d.LogStart == 0 {
		return
	}
	size := min(d.keep.First-d.LogStart, fillerBody, p.Log.SegmentSize()-commitlog.BlankSize)
	d.LastRecord, d.LogEnd = d.LogStart, d.LogStart+max(size, commitlog.MinRecordSize)
	d.damaged = []damagedRange{{from: d.LogStart, to: d.LogEnd}}
}

// reach returns how far the log went, if the saved progress may rest on a part that is cut or missing. Otherwise it returns 0.
// A crash alone does not cause that, because a save syncs the log first.
func (p *logPlanner) reach() (end int64) {
	if p.Hint != nil && p.Hint.Dispatched > p.d.LogEnd {
		end = p.Hint.Dispatched
	}
	onlyCrashed := p.Unclean && p.opts.OnDamage == Refuse
	givesUpMessages := len(p.d.lacking) > 0 && !onlyCrashed
	if end == 0 && !p.cutsByChoice() && !givesUpMessages {
		return 0
	}
	for q := range p.d.lacking {
		end = max(end, q.MaxPhysical())
	}
	return max(end, p.d.readable)
}

// planCutOfState finds out what goes with the records that are cut or skipped, and says so.
func (p *logPlanner) planCutOfState(ctx context.Context) (err error) {
	d, at := p.d, p.d.LogEnd
	if d.Refused != nil || d.Trusted || d.dropDerived {
		return nil
	}
	if d.batch != nil {
		at = d.batch.Start
	}
	log, end := state.LogOf(p.FS, p.Log), p.reach()
	if end > at {
		if err := p.planCut(ctx, cut.Request{Log: log, At: at, End: end, Tables: p.Progress}); err != nil {
			return err
		}
	}
	if end <= at && len(d.damaged) == 0 {
		return nil
	}
	lost := cut.Loss{Log: log, End: max(end, at), Covers: func(physical int64) bool {
		return physical >= at || d.inDamage(physical)
	}}
	if q := p.Queues.Lookup(names.CatalogTopic, 0); q != nil {
		for n, next := q.Bounds(); n < max(next, d.lacking[q].To+1); n++ {
			if u, err := q.Peek(n); err == nil && u.Valid() && !u.IsFiller() && lost.Covers(u.PhysicalOffset) {
				lost.Catalog++
			}
		}
	}
	texts, stale, err := lost.TakenBack(ctx)
	for _, text := range texts {
		d.warn(Warning{Kind: kinds.TakenBack, File: derive.CommitLogDir, Text: text})
	}
	d.staleCatalog = stale
	return err
}

func (p *logPlanner) planCut(ctx context.Context, req cut.Request) (err error) {
	if req.Tables == nil {
		req.Tables = progress.New(p.Derive.Dialect.Name, "")
		for _, t := range req.Tables.Files() {
			if _, err := config.Load(p.FS, t); err != nil {
				return err
			}
		}
	}
	if p.d.cutPlan, err = cut.New(ctx, req); err != nil {
		return err
	}
	p.d.cutsArchives = p.cutsByChoice() // after an accident, a compaction log may have the only copies
	if p.d.cutsArchives {
		err = p.d.cutPlan.Archives(true, func(cut.Archive, *compactlog.Log) error { return nil })
	}
	for _, text := range p.d.cutPlan.Gone {
		p.d.warn(Warning{Kind: kinds.Gone, File: derive.CommitLogDir, From: req.At, To: req.End, Text: "the cut loses " + text})
	}
	return err
}

// takeBack lowers the saved progress, so that the work whose results are cut is pending again.
func (r *runner) takeBack() error {
	if err := r.dropCaches(); err != nil {
		return err
	}
	cutPlan := r.d.cutPlan
	if cutPlan == nil {
		return nil
	}
	changed, err := cutPlan.Apply()
	for _, t := range cutPlan.Tables.Files() {
		if err == nil && changed {
			err = config.SaveChanges(r.FS, t)
		}
	}
	if err != nil {
		return err
	}
	topics, err := cutPlan.Topics(r.Derive.Dialect.Name)
	if topics != nil {
		err = config.Save(r.FS, topics)
	}
	if err != nil || !r.d.cutsArchives {
		return err
	}
	return cutPlan.Archives(false, func(a cut.Archive, log *compactlog.Log) error {
		name := path.Join(derive.KeepDir(r.FS), fmt.Sprintf("compacted.%s.%d.%d.%d", a.Name.Topic, a.Name.QueueID, a.From, r.d.lastTime))
		if _, err := archive.Save(r.FS, name, log, a.From, func(*compactlog.Entry) bool { return true }); err != nil {
			return err
		}
		if a.Empties(log) {
			if err := safefile.Remove(r.FS, layout.Beginnings); err != nil {
				return err
			}
		}
		return log.Truncate(a.From)
	})
}

// dropCaches removes the caches that may rest on records which are cut or skipped.
func (r *runner) dropCaches() error {
	if r.d.cutPlan == nil && len(r.d.damaged) == 0 {
		return nil
	}
	err := safefile.Remove(r.FS, timerindex.CacheFile)
	if err == nil && r.d.staleCatalog {
		err = safefile.Remove(r.FS, catalog.CacheFile)
	}
	if err != nil {
		return err
	}
	return derive.SyncDirs(r.FS, path.Dir(timerindex.CacheFile)) // an interrupted recovery may have removed them
}
