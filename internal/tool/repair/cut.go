package repair

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const afterCut = `run "storectl recover DIR" to rebuild what was removed, then "storectl check DIR"`

// Cut gives up the rest of the commit log, while [Repair.Skip] gives up only the damage. It ends the log at a record boundary, or
// at the first damage if at is negative. It moves the rest of the log into the journal, with everything that points there: queue
// units, redo units, index files, the state table and the checkpoint. The next opening then reads the whole log.
//
// A cut inside an atomic batch removes the whole batch. The work that the cut takes back is pending again, as after Store.Truncate.
// [Journal].Gone names what cannot be.
func (r *Repair) Cut(ctx context.Context, at int64) (*Journal, error) {
	if err := pops.CheckTakeover(r.fsys); err != nil { // its state would apply to the next messages
		return nil, err
	}
	p, err := r.planByLog(ctx)
	if err != nil {
		return nil, err
	}
	if at < 0 {
		at, err = p.firstDamage(ctx)
	} else {
		err = p.checkBoundary(ctx, at)
	}
	if err != nil {
		return nil, err
	}
	if at, err = p.beforeBatch(ctx, at); err != nil {
		return nil, err
	}
	p.logEnd = &at
	if err := p.takeBack(ctx, at); err != nil {
		return nil, err
	}
	end, err := p.keepPlaceOfHead(ctx, at)
	if err != nil {
		return nil, err
	}
	p.cutLog(end)
	for _, part := range []func(context.Context, int64) error{p.cutQueues, p.cutRedo, p.cutIndex, p.cutStates, p.cutTimers} {
		if err := part(ctx, at); err != nil {
			return nil, err
		}
	}
	p.moveAside(derive.CheckpointFile, "recovery then reads the whole log")
	p.dropTimerCache()
	p.markUnclean()
	return p.run(ctx, "cut", afterCut+p.archivesStay(false))
}

// firstDamage returns the physical offset of the first damage in the log.
func (p *plan) firstDamage(ctx context.Context) (int64, error) {
	damage, err := p.findDamage(ctx)
	if err != nil {
		return 0, err
	}
	for i, s := range p.segs { // a gap, or a cut between two records, leaves no damaged bytes
		beforeDamage := len(damage) == 0 || s.End() <= damage[0].From
		switch {
		case i == len(p.segs)-1 || !beforeDamage:
		case s.Length < p.segmentSize:
			return p.goodEnd(ctx, s)
		case p.segs[i+1].Start > s.End():
			return s.End(), nil
		}
	}
	if len(damage) == 0 {
		return 0, fmt.Errorf("the commit log is whole: %w", ErrNothing)
	}
	return damage[0].From, nil
}

// findDamage returns the damaged ranges of the log, in order. It sets checked.
func (p *plan) findDamage(ctx context.Context) ([]finding.Finding, error) {
	var found []finding.Finding
	stats := &check.Stats{}
	p.checked = &stats.Loss
	for f, err := range check.Run(ctx, p.dir, check.Options{Max: -1, Stats: stats}) {
		if err != nil {
			return nil, err
		}
		if path.Dir(f.File) != derive.CommitLogDir || f.Severity != finding.Error {
			continue
		}
		switch f.Kind {
		case finding.BadMagic, finding.BadSize, finding.BadPlace, finding.BadCRC, finding.Zeros:
			found = append(found, f)
		}
	}
	return found, nil
}

// checkBoundary returns an error unless a record begins or ends at a physical offset.
func (p *plan) checkBoundary(ctx context.Context, at int64) error {
	from := at
	for i, s := range p.segs {
		if i < len(p.segs)-1 && at == s.Start+p.segmentSize {
			return nil // the start of the next segment, or of a gap
		}
		if s.Start <= at && at <= s.End() {
			from = min(from, s.Start)
		}
	}
	for rec, err := range p.dir.WithoutKept().Log(ctx, read.LogRange{From: from, To: at + 1}, finding.Ignore) {
		if err != nil {
			return err
		}
		if rec.PhysicalOffset == at || rec.PhysicalOffset+int64(rec.Size) == at {
			return nil
		}
	}
	return fmt.Errorf("no record begins or ends at %d", at)
}

// plan collects the steps of a repair. The first error is kept.
type plan struct {
	*Repair
	steps []Step
	err   error

	segs        []derive.Segment // of the log, if the repair needs them
	segmentSize int64

	lost            []Lost
	lostPrepared    []int64
	takenBack, gone []string
	actions         []string
	checked         *check.Loss             // before the repair, if it has run a check
	incomplete      []batchlog.Span         // atomic batches that lack records; only Skip fills it
	offsets         *config.ConsumerOffsets // as the steps leave them; only Cut fills it
	logEnd          *int64                  // only Cut fills it
}

// cutLog ends the log.
func (p *plan) cutLog(at int64) {
	for i, s := range p.segs {
		switch {
		case s.Start >= at && i > 0:
			p.steps = append(p.steps, Step{Op: Move, File: s.File, Why: "past the new end of the log"})
		case s.Start+max(s.Length, p.segmentSize) > at:
			p.zeroRest(s.File, max(at-s.Start, 0), "past the new end of the log")
			if s.Length < p.segmentSize {
				p.steps = append(p.steps, Step{Op: Resize, File: s.File, Size: s.Length, NewSize: p.segmentSize, Why: "padded to the segment size"})
			}
		}
	}
}

// zeroRest adds a step that zeroes a file from an offset up to its last nonzero byte.
func (p *plan) zeroRest(file string, from int64, why string) {
	end, err := nonzeroEnd(p.fsys, file, from)
	p.err = cmp.Or(p.err, err)
	if end > from {
		p.steps = append(p.steps, Step{Op: Patch, File: file, Offset: from, Length: end - from, Why: why})
	}
}

// nonzeroEnd returns the offset after the last nonzero byte of a file, or from if that is later.
func nonzeroEnd(fsys mappedfile.FS, file string, from int64) (int64, error) {
	to, err := safefile.Size(fsys, file)
	b := make([]byte, min(chunk, max(to-from, 0)))
	for ; err == nil && to > from; to -= chunk {
		at := max(from, to-chunk)
		err = derive.ReadPadded(fsys, file, b[:to-at], at)
		if data := bytes.TrimRight(b[:to-at], "\x00"); len(data) > 0 {
			return at + int64(len(data)), err
		}
	}
	return from, err
}

// moveAside adds a step that moves a file aside, if the file exists.
func (p *plan) moveAside(file, why string) {
	there, err := safefile.Exists(p.fsys, file)
	p.err = cmp.Or(p.err, err)
	if there {
		p.steps = append(p.steps, Step{Op: Move, File: file, Why: why})
	}
}

// replace adds the steps that give a file new content.
func (p *plan) replace(file string, content []byte, why string) {
	p.moveAside(file, why)
	p.steps = append(p.steps, Step{Op: Place, File: file, content: content, Why: why})
}

// markUnclean adds a step that creates the abort file, so that the next opening recovers the store.
func (p *plan) markUnclean() {
	there, err := safefile.Exists(p.fsys, layout.Abort)
	p.err = cmp.Or(p.err, err)
	if !there {
		p.steps = append(p.steps, Step{Op: Place, File: layout.Abort, content: []byte{}, Why: "the next opening must recover the store"})
	}
}

// cutIndex moves aside the index files with entries at or after a physical offset.
func (p *plan) cutIndex(ctx context.Context, at int64) error {
	for x, err := range indexfile.All(ctx, p.dir.Tree, finding.Ignore) {
		if err != nil {
			return err
		}
		if x.EndOffset >= at || x.BeginOffset >= at {
			p.steps = append(p.steps, Step{Op: Move, File: x.File, Why: fmt.Sprintf("it indexes records up to %d", x.EndOffset)})
		}
	}
	return ctx.Err()
}

// cutStates moves the state table aside if the cut affects it. Recovery rebuilds it with the same numbers.
func (p *plan) cutStates(ctx context.Context, at int64) error {
	all, keep := []string{}, true
	for s, err := range transactions.StateTable(ctx, p.dir, finding.Ignore) {
		if err != nil {
			return err
		}
		if len(all) == 0 || all[len(all)-1] != s.File {
			all = append(all, s.File)
		}
		keep = keep && s.CommitOffset < at
	}
	// The cut may remove only the end of a transaction. The steps of cutRedo show that.
	cutsRedo := slices.ContainsFunc(p.steps, func(s Step) bool { return path.Dir(s.File) == derive.RedoLogDir })
	if keep && !cutsRedo {
		return nil
	}
	for _, file := range all {
		p.steps = append(p.steps, Step{Op: Move, File: file, Why: "recovery rebuilds it from the redo log"})
	}
	return nil
}
