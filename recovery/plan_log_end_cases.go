package recovery

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// planCase enters the decision of one row of the table in plan_log_end.go into the plan.
func (p *logPlanner) planCase(c endCase, o *observations) {
	switch c {
	case cleanEnd, emptyAfterPowerCut, newStore: // Run always cuts what lies past the end
	case scatteredBatch: // see planBatchCut
	case endAfterCrash: // see reportMissing
	case tornTail:
		p.planTornTail(o)
	case lostPages:
		p.planLostPages(o)
	case cutByChoice:
		p.planCutByChoice(o)
	case refusedDamage:
		p.refuseDamage(o)
	case startedAnew:
		p.d.dropDerived = true
		p.d.warn(Warning{Kind: kinds.EmptyLog, File: o.witness, Text: "the log is empty: all queues and the index are dropped, as asked"})
	case cutFromStart:
		p.cutsAll = true // see reportMissing and keepPlaceOfDamage
	case refusedEmpty:
		p.refuseEmpty(o)
	case liveWriter, endAfterCleanStop:
		p.d.lacking = nil
	case refusedPart:
		p.refusePart(o)
	case damagedLastRecord:
		p.planDamagedLastRecord()
	case tornLastRecord:
		p.planTornLastRecord(o)
	case lossByChoice:
		if p.w.beyond.NotZero {
			p.d.keep = p.w.beyond // the beginning of a record
		}
	case refusedMissing:
		p.refuseMissing(o)
	}
}

func (p *logPlanner) planTornTail(o *observations) {
	c := o.damage
	p.d.warn(Warning{
		Kind: kinds.TornTail, File: c.File, Offset: c.Offset, From: p.w.end, To: p.w.end + p.d.CutBytes,
		Text: fmt.Sprintf("the log ends here: %v; %d bytes cut", c.Err, p.d.CutBytes),
	})
}

func (p *logPlanner) planLostPages(o *observations) {
	c, b := o.damage, p.w.beyond
	p.d.keep = b
	p.d.warn(Warning{
		Kind: kinds.LostPages, File: c.File, Offset: c.Offset, From: p.w.end, To: b.End,
		Text: fmt.Sprintf("the log ends here: %v; the power cut came before it was on the disk. %d records of %d bytes after it, at %d to %d, "+
			"were not known to be durable either; they are cut and kept in %s", c.Err, b.Records, b.Bytes, b.First, b.Last, derive.KeepDir(p.FS)),
	})
}

func (p *logPlanner) planCutByChoice(o *observations) {
	p.d.keep = p.w.beyond
	p.d.warn(Warning{
		Kind: kinds.Cut, File: o.damage.File, Offset: o.damage.Offset, From: p.w.end, To: p.w.beyond.End,
		Text: p.damageText(o) + "; cut as requested and kept in " + derive.KeepDir(p.FS),
	})
}

func (p *logPlanner) refuseDamage(o *observations) {
	choices := remedy.Textf("%v to end the log here and keep the rest aside", remedy.Reopen{OnDamage: "cut-and-keep"})
	if p.w.canSkip() {
		choices = remedy.Textf("%v to keep the good records, %v", remedy.Reopen{OnDamage: "skip"}, choices)
	}
	what := p.damageText(o)
	if o.unwrittenSector && o.unsynced {
		what += "; if the volume was lost and attached again without a restart of the system, these are writes that it lost, and cut-and-keep is right"
	}
	p.d.Refused = refuse(kinds.Damage, o.damage.File, o.damage.Offset, "%s; nothing was changed: %v, or restore the bytes", what, choices)
	p.d.Refused.Err = o.damage
}

// damageText describes the damage and the good records after it.
func (p *logPlanner) damageText(o *observations) string {
	b := p.w.beyond
	return fmt.Sprintf("%v; %d good records of %d bytes follow, at %d to %d", o.damage.Err, b.Records, b.Bytes, b.First, b.Last)
}

func (p *logPlanner) refuseEmpty(o *observations) {
	hint := derive.MisplacedLogHint(p.FS, derive.OpenWithLogDirs, remedy.Textf("; if it lies in another directory, name that with %v", remedy.LogDirs))
	p.d.Refused = refuse(kinds.EmptyLog, derive.CommitLogDir, 0,
		"no record in the log, but %s shows that it had some; nothing was changed: the log is missing, so bring it back%v; "+
			"or move the directory aside and restore a backup; or %v to go on without its messages", o.witness, hint, remedy.Reopen{StartAnew: true})
}

func (p *logPlanner) refusePart(o *observations) {
	segments := p.Log.Queue().Segments()
	last := segments[len(segments)-1]
	p.d.Refused = partOfLog("the last log file here, %s, ends at %d, but %s has messages up to %d%s",
		last.Name, last.Start+p.Log.SegmentSize(), o.pastFiles.Dir(), o.pastFiles.MaxPhysical(), p.queues.missingText())
}

// planDamagedLastRecord keeps the bytes after the last good record, if the disk has room.
func (p *logPlanner) planDamagedLastRecord() {
	if p.d.keep.End > 0 {
		return
	}
	p.d.keep, p.d.keepIfRoom = p.w.beyond, true
	for i, w := range p.d.Warnings {
		if w.Kind == kinds.TornTail {
			p.d.Warnings[i].Text += keptIn(p.FS)
		}
	}
}

// planTornLastRecord treats the torn message as never stored, in each queue that lacks no other message.
func (p *logPlanner) planTornLastRecord(o *observations) {
	for _, q := range o.expecting {
		if l := p.d.lacking[q]; l.From == l.To {
			delete(p.d.lacking, q)
		}
	}
}

func (p *logPlanner) refuseMissing(o *observations) {
	segments := p.Log.Queue().Segments()
	last := segments[len(segments)-1]
	choice, guess := remedy.Reopen{OnDamage: "skip"}, ""
	if o.sizeUnsure {
		choice.Size, choice.Bytes = "SegmentSize", derive.GuessSize(last.Start, last.Length, derive.DefaultLogSize, 1)
		guess = fmt.Sprintf(" (a guess, because this one file of %d bytes does not show the broker's size)", last.Length)
	}
	if o.damage != nil && errors.Is(o.damage, commitlog.ErrCRC) { // all its bytes are there
		p.d.Refused = refuse(kinds.Missing, o.damage.File, o.damage.Offset,
			"the record at %d is damaged (%v) and ends the log, but %s%s; nothing was changed: copy this file again, or %v to continue without these messages",
			p.w.end, o.damage.Err, o.whyLonger, p.queues.missingText(), choice)
		return
	}
	p.d.Refused = refuse(kinds.Missing, last.Name, max(0, p.w.end-last.Start),
		"the log ends at %d, but %s%s; nothing was changed: copy the log files again, whole; if other directories hold them, "+
			"name these directories with %v; or %v to continue without these messages%s", p.w.end, o.whyLonger, p.queues.missingText(), remedy.LogDirs, choice, guess)
}

// warnOfSkipped reports the damage that the walk has stepped over.
func (p *logPlanner) warnOfSkipped() {
	for _, h := range p.w.damaged {
		p.d.warn(Warning{
			Kind: kinds.Skipped, File: h.why.File, Offset: h.why.Offset, From: h.from, To: h.to,
			Text: fmt.Sprintf("%v; %d bytes are skipped as requested and kept in %s", h.why.Err, h.to-h.from, derive.KeepDir(p.FS)),
		})
	}
}

// warnOfStale reports the stale records past the end, unless the store is refused.
func (p *logPlanner) warnOfStale(o *observations) {
	w := p.w
	if w.beyond.Stale == 0 || p.d.Refused != nil {
		return
	}
	file := ""
	if o.invalid {
		file = o.damage.File
	}
	text := fmt.Sprintf("%d records past the end at %d are left over from an earlier cut", w.beyond.Stale, w.end)
	if w.olderOnly {
		text += ", unless the clock has gone back; they are cut" + keptIn(p.FS)
	}
	p.d.warn(Warning{Kind: kinds.StaleRecords, File: file, From: w.end, To: w.beyond.End, Text: text})
}
