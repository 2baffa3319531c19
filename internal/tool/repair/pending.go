package repair

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// log returns the files of the commit log.
func (p *plan) log() state.Log {
	log := state.Log{FS: p.fsys, SegmentSize: p.segmentSize}
	for _, s := range p.segs {
		log.Segments = append(log.Segments, mappedfile.SegmentInfo{Name: s.File, Start: s.Start, Length: s.Length})
	}
	return log
}

// writtenEnd returns the physical offset after the log's last byte that is not zero.
func (p *plan) writtenEnd() (int64, error) {
	for _, s := range slices.Backward(p.segs) {
		if n, err := nonzeroEnd(p.fsys, s.File, 0); n > 0 || err != nil {
			return s.Start + n, err
		}
	}
	return 0, nil
}

// takeBack adds the steps that lower the saved progress, so that the work whose results are cut is pending again. They must
// precede the cut; package cut says why.
func (p *plan) takeBack(ctx context.Context, at int64) error {
	end, err := p.writtenEnd()
	if err != nil {
		return err
	}
	if marker, _ := derive.LoadMarker(p.fsys); marker != nil && marker.Clean != nil { // the last records may be zeroed
		end = max(end, marker.Clean.Dispatched)
	}
	if end <= at {
		return nil
	}
	tables, before := progress.New("", ""), map[string][]byte{}
	for _, t := range tables.Files() {
		if _, err := config.Load(p.fsys, t); err == nil { // a damaged file needs a repair of its own
			before[t.File()], _ = config.Text(t)
		} else if _, damaged := errors.AsType[*config.DamageError](err); !damaged {
			return err
		}
	}
	cutPlan, err := cut.New(ctx, cut.Request{Log: p.log(), At: at, End: end, Tables: tables, Reuse: p.Reuse})
	if err != nil {
		return err
	}
	if _, err := cutPlan.Apply(); err != nil {
		return err
	}
	for _, t := range tables.Files() {
		if text, err := config.Text(t); err != nil {
			return err
		} else if old, loaded := before[t.File()]; loaded && !slices.Equal(text, old) {
			p.replace(t.File(), text, "what the cut takes back is owed again")
		}
	}
	if err := p.undelete(cutPlan); err != nil {
		return err
	}
	if err := p.cutArchives(cutPlan); err != nil {
		return err
	}
	p.gone = cutPlan.Gone
	p.offsets = tables.OffsetsFile()
	return nil
}

// undelete makes the topics compacted again whose deletion is cut.
func (p *plan) undelete(cutPlan *cut.Plan) error {
	table, err := cutPlan.Topics("")
	if table == nil {
		return err
	}
	text, err := config.Text(table)
	p.replace(table.File(), text, "the cut takes back the deletion of a compacted topic")
	return err
}

const cutCopies = "copies of messages that the cut takes back"

// cutArchives removes the copies of the cut messages from the compaction logs.
func (p *plan) cutArchives(cutPlan *cut.Plan) error {
	first, covered, emptied := len(p.steps), map[compactlog.Name]int64{}, false
	err := cutPlan.Archives(true, func(a cut.Archive, log *compactlog.Log) error {
		if a.Empties(log) && !emptied {
			emptied = true
			p.moveAside(layout.Beginnings, cutCopies)
		}
		was := log.Covered()
		if err := p.cutArchive(log, a.From); err != nil {
			return err
		}
		err := log.Truncate(a.From) // a read-only log changes only in memory
		if log.Covered() < was {
			covered[a.Name] = log.Covered()
		}
		return err
	})
	if err != nil || len(covered) == 0 {
		return err
	}
	text, err := compactlog.LowerPositions(p.fsys, covered)
	files := slices.Clone(p.steps[first:])
	p.steps = p.steps[:first]
	p.moveAside(compactlog.PositionFile+".bak", cutCopies)
	p.replace(compactlog.PositionFile, text, cutCopies)
	p.steps = append(p.steps, files...)
	return err
}

// cutArchive adds the steps that end a compaction log before a queue offset.
func (p *plan) cutArchive(log *compactlog.Log, from int64) error {
	for _, f := range slices.Backward(log.Files()) {
		if f.First >= from {
			p.steps = append(p.steps, Step{Op: Move, File: f.Units, Why: cutCopies}, Step{Op: Move, File: f.Log, Why: cutCopies})
			continue
		}
		var records, bytes int64
		err := log.Scan(f.First, min(from, f.End), 0, func(e *compactlog.Entry) bool {
			records, bytes = records+1, e.Position+int64(e.Size)-f.Start
			return true
		})
		p.zeroRest(f.Units, records*compactlog.UnitSize, cutCopies)
		p.zeroRest(f.Log, bytes, cutCopies)
		return err
	}
	return nil
}

// findTakenBack lists the trims, deletions and values that go with the lost records.
func (p *plan) findTakenBack(ctx context.Context, l loss) error {
	end, err := p.writtenEnd()
	if err != nil {
		return err
	}
	lost := cut.Loss{Log: p.log(), End: end, Covers: l.covers}
	for _, units := range p.lost {
		if units.Topic == names.CatalogTopic {
			lost.Catalog += units.To - units.From + 1
		}
	}
	var stale bool
	if p.takenBack, stale, err = lost.TakenBack(ctx); stale {
		p.moveAside(catalog.CacheFile, "it rests on a lost record")
	}
	return err
}
