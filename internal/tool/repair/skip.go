package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/recovery"
)

// afterSkip is the next step. It needs the flag, because Skip leaves a damaged end and missing files to recovery.
const afterSkip = `run "storectl recover DIR --on-damage skip" to rebuild what was removed, then "storectl check DIR"`

// Skip makes the commit log readable past all damage in its middle, for every RocketMQ version. It replaces the
// damage with rolled-back records, or with a blank if no record follows in the segment, and turns the lost queue
// units into fillers, or removes them at the end of a queue. [Journal].Lost lists them. Segments that were cut short are
// padded. Damage at the end of the log stays, because opening cuts it.
func (r *Repair) Skip(ctx context.Context) (*Journal, error) {
	p, err := r.planByLog(ctx)
	if err != nil {
		return nil, err
	}
	damage, err := p.findDamage(ctx)
	if err != nil {
		return nil, err
	}
	times, err := p.scanLog(ctx, damage)
	if err != nil {
		return nil, err
	}
	damaged, err := p.padSegments(ctx)
	if err != nil {
		return nil, err
	}
	blanked := slices.Clone(damaged)
	for _, f := range damage {
		i := slices.IndexFunc(p.segs, func(s derive.Segment) bool { return s.File == f.File })
		switch {
		case i < 0 || f.To <= f.From || f.To >= p.segs[len(p.segs)-1].End(): // the end of the log
			continue
		case finding.InRanges(damaged, f.From): // the lost end of a short segment
			continue
		case f.To >= p.segs[i].End():
			p.blank(p.segs[i], f)
			blanked = append(blanked, f)
		case f.To-f.From < commitlog.MinRecordSize:
			return nil, remedy.Errorf("%s: offset %d: %d damaged bytes are too few for a filler record: restore them, or run %v",
				f.File, f.Offset, f.To-f.From, remedy.Run("repair", "cut"))
		default:
			p.fill(p.segs[i], f, times[f.From])
		}
		damaged = append(damaged, f)
	}
	if err := p.skipUnits(ctx, damaged); err != nil {
		return nil, err
	}
	if len(blanked) > 0 { // no filler record explains the index entries that point past a blank
		first := slices.MinFunc(blanked, func(a, b finding.Finding) int { return cmp.Compare(a.From, b.From) })
		if err := p.cutIndex(ctx, first.From); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(p.lost, func(l Lost) bool { return l.Topic == names.OpTopic }) {
		p.moveAside(derive.CheckpointFile, "the next opening then finds the commits that have lost their op messages")
	}
	if len(damaged) > 0 {
		p.addUnitless()
		p.signLostJobs(len(p.checked.Unknown) > 0)
		p.dropTimerCache()
		p.markUnclean()
	}
	j, err := p.run(ctx, "skip", afterSkip+p.archivesStay(true))
	if errors.Is(err, ErrNothing) {
		err = remedy.Errorf("%w in the middle of the log; %v handles a damaged end and missing files", err, remedy.Run("recover", "--on-damage", "skip"))
	}
	return j, err
}

// signLostJobs makes the next opening search the queues about jobs for gaps, unless the lost records are known to be of other topics.
func (p *plan) signLostJobs(unknown bool) {
	if !unknown && !slices.ContainsFunc(p.lost, func(l Lost) bool { return pops.MayHoldJobs(l.Topic) }) {
		return
	}
	end, err := p.writtenEnd()
	p.err = errors.Join(p.err, err)
	p.replace(layout.Skipped, derive.SkipSign(end), "work queues go back to their oldest message if a lost record may have held jobs")
}

// skipUnits removes the units that point into damaged ranges.
func (p *plan) skipUnits(ctx context.Context, damaged []finding.Finding) error {
	if len(damaged) == 0 {
		return nil
	}
	if err := p.dropTimerUnits(ctx, func(_ string, _, physical int64) bool { return finding.InRanges(damaged, physical) }); err != nil {
		return err
	}
	return p.removeUnits(ctx, loss{
		logEnd: damaged[0].To, keepsOffsets: true, why: "the records are skipped",
		covers: func(physical int64) bool { return finding.InRanges(damaged, physical) },
	})
}

// addUnitless adds the destroyed messages that have lost their units too, so that the journal names the same ones as a check.
func (p *plan) addUnitless() {
	for _, topic := range p.checked.Topics {
		for _, r := range topic.Ranges {
			if r.NoUnits {
				p.lost = append(p.lost, Lost{Topic: topic.Topic, QueueID: r.QueueID, From: r.From, To: r.To, NextReadable: r.To + 1})
			}
		}
	}
	slices.SortStableFunc(p.lost, func(a, b Lost) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.From, b.From))
	})
}

// padSegments pads the short segments before the last one and ends each with a blank. It returns the lost ranges.
func (p *plan) padSegments(ctx context.Context) (damaged []finding.Finding, err error) {
	for i, s := range p.segs {
		if s.Length >= p.segmentSize || i == len(p.segs)-1 {
			continue
		}
		lost := finding.Finding{To: s.Start + p.segmentSize}
		if lost.From, err = p.goodEnd(ctx, s); err != nil {
			return nil, err
		}
		p.steps = append(p.steps, Step{Op: Resize, File: s.File, Size: s.Length, NewSize: p.segmentSize, Why: "padded to the segment size"})
		s.Length = p.segmentSize
		p.blank(s, lost)
		damaged = append(damaged, lost)
	}
	return damaged, nil
}

// goodEnd returns the physical offset after the last good record of a segment, or the start of the segment.
func (r *Repair) goodEnd(ctx context.Context, s derive.Segment) (int64, error) {
	end := s.Start
	if s.Length == 0 {
		return end, nil
	}
	for rec, err := range r.dir.Log(ctx, read.LogRange{From: s.Start, To: s.End()}, finding.Ignore) {
		if err != nil {
			return 0, err
		}
		if rec.Damaged == "" {
			end = rec.PhysicalOffset + int64(rec.Size)
		}
	}
	return end, nil
}

// scanLog returns, for each damaged range, the store time of the last good record before it. It also finds the
// incomplete batches.
func (p *plan) scanLog(ctx context.Context, damage []finding.Finding) (map[int64]int64, error) {
	times := make(map[int64]int64, len(damage))
	last, next := int64(0), 0
	var span batchlog.Span
	for rec, err := range p.dir.WithoutKept().Log(ctx, read.LogRange{}, finding.Ignore) {
		if err != nil {
			return nil, err
		}
		for ; next < len(damage) && damage[next].From <= rec.PhysicalOffset; next++ {
			times[damage[next].From] = last
		}
		if rec.Damaged != "" {
			continue
		}
		last = rec.StoreTimestamp
		if !span.Add(&rec.Record) {
			p.trackIncomplete(span)
			span, _ = batchlog.Begin(&rec.Record)
		}
	}
	p.trackIncomplete(span)
	for ; next < len(damage); next++ {
		times[damage[next].From] = last
	}
	return times, nil
}

func (p *plan) trackIncomplete(span batchlog.Span) {
	if span.State == batchlog.Unfinished || span.State == batchlog.Broken {
		p.incomplete = append(p.incomplete, span)
	}
}

// fillPart is the number of bytes that one step fills.
const fillPart = 4 << 20

// fill puts records into a damaged range.
func (p *plan) fill(s derive.Segment, f finding.Finding, storeTime int64) {
	for from := f.From; from < f.To; {
		to := f.To
		if to-from > 2*fillPart {
			to = from + fillPart
		}
		p.steps = append(p.steps, Step{
			Op: Patch, File: s.File, Offset: from - s.Start, Length: to - from, content: recovery.Fillers(from, to, storeTime),
			Why: "rolled-back records replace the damage: " + string(f.Kind),
		})
		from = to
	}
}

// breakerSize is the size in bytes of a filler that breaks a batch. It has room for the topic and a CRC property.
const breakerSize = 256

// blank ends a segment at damage that no record follows.
func (p *plan) blank(s derive.Segment, f finding.Finding) {
	left := s.End() - f.From
	if left < commitlog.BlankSize {
		return // no record has room there either
	}
	var content []byte
	// After a blank alone, a batch would look unfinished, and opening would cut its other records. A filler breaks it.
	i := slices.IndexFunc(p.incomplete, func(b batchlog.Span) bool {
		beginsNextSegment := f.From == s.Start && f.From-b.End < s.Length
		interrupts := f.From <= b.End || beginsNextSegment
		return b.Start < f.From && interrupts
	})
	if size := min(left-commitlog.BlankSize, breakerSize); i >= 0 && size >= commitlog.MinRecordSize {
		content = recovery.Fillers(f.From, f.From+size, p.incomplete[i].StoreTime)
	}
	content = commitlog.AppendBlank(content, int(left)-len(content))
	p.steps = append(p.steps, Step{
		Op: Patch, File: s.File, Offset: f.From - s.Start, Length: int64(len(content)), content: content,
		Why: "the log continues in the next file",
	})
}
