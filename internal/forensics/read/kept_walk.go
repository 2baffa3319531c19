package read

import (
	"cmp"
	"context"
	"io/fs"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// keptWalk yields the kept records in the order of their physical offsets. A file has them by queue, so the walk sorts the units
// of one file at a time, with 24 bytes for each. It then reads by queue offset, which stays valid if a writer replaces the file.
type keptWalk struct {
	keptReader
	limits LogRange
	report func(finding.Finding)
	yield  func(*LogRecord, error) bool
	rec    LogRecord // reused for each yield
}

// keptRun is a run with its queue.
type keptRun struct {
	queue names.Queue
	kept.Span
}

type keptPlace struct {
	physical, at int64
	queue        *names.Queue
}

// walkKept yields the kept records before a physical offset, and reports whether to continue.
func (w *logWalk) walkKept(ctx context.Context, d *Dir, end int64, yield func(*LogRecord, error) bool) bool {
	if !w.withKept || w.limits.From >= end {
		return true
	}
	limits := LogRange{w.limits.From, min(end, cmp.Or(max(w.limits.To, 0), math.MaxInt64))}
	k := &keptWalk{dir: d, limits: limits, report: w.report, yield: yield}
	defer k.close()
	shelf, err := k.open()
	if err != nil {
		return k.fail(err)
	}
	list, byFile := shelf.List(), map[int64][]keptRun{}
	for _, q := range list.SortedQueues() {
		if d.needed != nil && d.needed.Topic != nil && !d.needed.Topic([]byte(q.Topic)) {
			continue
		}
		for _, run := range list.Queues[q].Runs {
			byFile[run.File] = append(byFile[run.File], keptRun{q, run.Span})
		}
	}
	for _, f := range list.Files {
		if f.From < limits.To && f.To > limits.From && !k.file(ctx, f, byFile[f.Number]) {
			return false
		}
	}
	return true
}

// file walks the runs of one file, and reports whether to continue.
func (k *keptWalk) file(ctx context.Context, f kept.File, runs []keptRun) bool {
	places, more := k.placesIn(ctx, f, runs)
	if !more {
		return false
	}
	slices.SortFunc(places, func(a, b keptPlace) int { return cmp.Compare(a.physical, b.physical) })
	places = slices.CompactFunc(places, func(a, b keptPlace) bool { return a.physical == b.physical }) // light queues share records
	for ; len(places) > 0 && ctx.Err() == nil; places = places[1:] {
		r, ok, err := k.message(*places[0].queue, places[0].at, k.report)
		k.rec = r
		if err != nil && !k.fail(err) {
			return false
		}
		if ok && !k.yield(&k.rec, nil) {
			return false
		}
	}
	if err := ctx.Err(); err != nil {
		k.yield(nil, err)
		return false
	}
	return true
}

// placesIn returns the messages of some runs that lie within the limits, and whether to continue.
func (k *keptWalk) placesIn(ctx context.Context, f kept.File, runs []keptRun) (places []keptPlace, more bool) {
	for i := range runs {
		for at := runs[i].From; at < runs[i].To && ctx.Err() == nil; at++ {
			u, err := k.shelf.Unit(runs[i].queue, at)
			if err != nil {
				more = k.fail(err)
				if info, err := fs.Stat(k.dir.FS, f.Name()); !more || err != nil || info.Size() < f.Size() { // all later rows are gone too
					return places, more
				}
			} else if !u.IsFiller() && k.limits.From <= u.PhysicalOffset && u.PhysicalOffset < k.limits.To {
				places = append(places, keptPlace{u.PhysicalOffset, at, &runs[i].queue})
			}
		}
	}
	return places, true
}

// fail reports damage, and yields any other error. It reports whether to continue.
func (k *keptWalk) fail(err error) bool {
	err = finding.ReportDamage(err, finding.BadKeptFile, k.report)
	return err == nil || k.yield(nil, err)
}
