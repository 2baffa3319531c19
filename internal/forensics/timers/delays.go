package timers

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// ApplyDeliveries makes saved, as loaded from the store's file, agree with the log like opening does. The returned function reports
// whether a record is in the schedule topic and does not wait. The deletion of its topic need not finish a delayed message; see
// removal.Catalog for that.
func ApplyDeliveries(ctx context.Context, d *read.Dir, saved *config.DelayOffsets) (finished func(*commitlog.Record) bool, err error) {
	src, tables := d.Source(), progress.Of(nil, saved)
	defer src.Close()
	err = reviewAsOpening(ctx, d, src, tables)
	return delays.Finished(src, tables), cmp.Or(err, src.Err())
}

func reviewAsOpening(ctx context.Context, d *read.Dir, src *read.Source, tables *progress.Tables) error {
	v, err := newReview(ctx, d, src, tables)
	if err != nil || len(v.QueueIDs) == 0 {
		return err
	}
	from, err := d.Unsettled(ctx)
	if err == nil && from != progress.All {
		walk := func(from, _ int64, visit func(*commitlog.Record)) error {
			return v.Walk(from, func(r *commitlog.Record, _ bool) { visit(r) })
		}
		_, err = delays.CatchUp(src, walk, from, progress.All, tables)
	}
	if err == nil && !d.Exists(layout.MemberIdentity) {
		_, err = v.Correct(ctx, tables)
	}
	return err
}

// CheckDelays reports the delayed messages that RocketMQ would skip or repeat with the saved progress, and those whose delivery
// the log cannot show. It corrects saved. report receives the level too.
func CheckDelays(ctx context.Context, d *read.Dir, saved *config.DelayOffsets, report func(level int, f finding.Finding)) error {
	if d.Exists(layout.MemberIdentity) { // a member gets its progress from its group
		return nil
	}
	src, tables := d.Source(), progress.Of(nil, saved)
	defer src.Close()
	stored := tables.DelayOffsets()
	review, err := newReview(ctx, d, src, tables)
	if err != nil {
		return err
	}
	corrected, err := review.Correct(ctx, tables) // it finds the lag after a crash too, and reads less of the log for that
	if err != nil {
		return err
	}
	for _, id := range review.QueueIDs {
		l, offset := delays.LevelOf(src, tables.Delay(int(id)+1)), stored[id+1]
		wrong, err := review.Compare(ctx, offset, delays.Level{Number: l.Number, Next: l.First()})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(corrected, func(c delays.Difference) bool { return c.Level == l.Number }); i >= 0 {
			wrong.MaybeSkipped, wrong.MaybeRepeated = corrected[i].MaybeSkipped, corrected[i].MaybeRepeated
			wrong.Skipped = min(wrong.Skipped, corrected[i].Skipped)
		}
		if text := wrong.String(); text != "" {
			report(l.Number, finding.Finding{
				Kind: finding.WrongDelay, Severity: d.RestartSeverity(), File: saved.File(),
				Expected: finding.Decimal(l.First()), Found: finding.Decimal(offset),
				Text: fmt.Sprintf("RocketMQ would continue delay level %d at %d; %s", l.Number, offset, text),
			})
		}
		ahead, err := review.Compare(ctx, l.First(), l)
		if err != nil {
			return err
		}
		if ahead.Repeated > 0 {
			report(l.Number, finding.Finding{
				Kind: finding.Overtaken, Severity: finding.Info, File: saved.File(),
				Text: fmt.Sprintf("message %d of delay level %d still waits, so RocketMQ would repeat %s", l.First(), l.Number,
					finding.Count(ahead.Repeated, "later message", "later messages")),
			})
		}
	}
	return nil
}

func newReview(ctx context.Context, d *read.Dir, src *read.Source, tables *progress.Tables) (*delays.Review, error) {
	v := &delays.Review{Source: src}
	v.Lost = len(tables.Delays()) == 0
	queues, err := src.QueuesOf(names.ScheduleTopic)
	for _, q := range queues {
		if q.Topic == names.ScheduleTopic {
			v.QueueIDs = append(v.QueueIDs, q.ID)
		}
	}
	slices.Sort(v.QueueIDs)
	marker := d.Marker()
	v.Marker = marker.DelayProgress
	v.Closed = marker.Delays != nil && d.Clean() && marker.Clean != nil && endsAt(ctx, d, marker.Clean.LogEnd)
	v.TagsCode = func(id int32, at int64) int64 { return src.TagsCode(names.ScheduleTopic, id, at) }
	v.Walk = func(from int64, visit func(*commitlog.Record, bool)) error {
		damagedTo := int64(-1)
		records := d.Log(ctx, read.LogRange{From: from}, func(f finding.Finding) {
			if f.To > max(f.From, from) {
				damagedTo = f.To
			}
		})
		return d.EachServed(ctx, records, func(r *read.LogRecord) error {
			afterDamage := damagedTo >= 0 && r.PhysicalOffset >= damagedTo
			if afterDamage {
				damagedTo = -1
			}
			visit(&r.Record, afterDamage)
			return nil
		})
	}
	removals := sync.OnceValues(func() (*removal.Catalog, error) { return removal.ReadCatalog(ctx, d, finding.Ignore) })
	marks := sync.OnceValues(func() (*pops.State, error) {
		own := d.Source() // a read of src would end the life of the record in question
		defer own.Close()
		jobs := (&state{Source: own, dir: d}).jobSource(ctx)
		jobs.removals, _ = removals() // the caller has seen its error
		return pops.ReadMarks(ctx, jobs)
	})
	v.Unwanted = func(r *commitlog.Record) (bool, error) {
		catalog, err := removals()
		if _, removed := catalog.RemovalOf(r); removed || err != nil {
			return removed, err
		}
		if _, isRetry := pops.ScheduledRetry(r); !isRetry {
			return false, nil
		}
		jobs, err := marks()
		return err == nil && jobs.HasEnded(r), err
	}
	return v, err
}

// endsAt reports whether the log has no record from a physical offset on.
func endsAt(ctx context.Context, d *read.Dir, physical int64) bool {
	ends := true
	d.WalkLog(ctx, read.LogRange{From: max(0, physical)}, finding.Ignore, func(*read.LogRecord, error) bool {
		ends = false // also if a file cannot be read
		return false
	})
	return ends
}
