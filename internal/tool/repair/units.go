package repair

import (
	"bytes"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/txstate"
)

// loss describes the records that a repair gives up.
type loss struct {
	covers func(physical int64) bool
	logEnd int64 // a place where a record ends after the repair
	// keepsOffsets is true if later records stay. They may refer to the lost queue offsets, which are then not used again.
	keepsOffsets bool
	why          string
}

// unitRun is a run of units in one file.
type unitRun struct {
	file     string
	from, to int64 // bytes
	index    int64 // of the first unit
}

type unitRuns []unitRun

// add appends a unit of size bytes.
func (r *unitRuns) add(file string, offset, size, index int64) {
	if n := len(*r); n > 0 && (*r)[n-1].file == file && (*r)[n-1].to == offset {
		(*r)[n-1].to += size
		return
	}
	*r = append(*r, unitRun{file, offset, offset + size, index})
}

// queueEditor plans the steps for the queues, one unit after the other. It changes only the units of lost records and the
// fillers beside them. Package ends decides what a filler is and where the files end, as it does for a rebuild.
//
// Say a queue has the units 0 to 9, and the records of 4, 8 and 9 are skipped. A group has read up to offset 9. Units 4 and 8
// become fillers, unit 9 is cleared, and the saved end is 10.
//
// Rebuilding these queues would need room for new files, and damage often comes with a full disk. The log also lacks the units'
// addresses in consumequeue_ext, and only RocketMQ builds batch queues.
type queueEditor struct {
	*plan
	loss   loss
	log    ends.LogShape
	readTo derive.NextOffsets
	saved  *ends.Table
	cuts   []Step // clear the ends of queues

	last   read.QueueUnit    // the latest unit
	before consumequeue.Unit // of the latest message that stays in the same queue
	gap    unitRuns          // the fillers and lost units since then
	stale  bool              // one of them points to a lost record
	listed int               // the entries of lost before this one belong to earlier gaps
}

// removeUnits turns the units of lost records into fillers, and renews the other fillers of their gaps. At the end of a
// queue it clears the units that nothing refers to, as opening does.
func (p *plan) removeUnits(ctx context.Context, l loss) error {
	offsets := p.offsets
	if offsets == nil {
		offsets = &config.ConsumerOffsets{}
		_, _ = config.Load(p.fsys, offsets) // a damaged file needs a repair of its own
	}
	if l.keepsOffsets {
		if err := p.dir.ApplyBatchOffsets(ctx, offsets); err != nil {
			return err
		}
	}
	saved, err := ends.Load(p.fsys)
	if err != nil {
		return err
	}
	log := ends.LogShape{Start: p.log().Start(), End: l.logEnd, SegmentSize: p.segmentSize}
	e := &queueEditor{plan: p, loss: l, log: log, readTo: derive.ReadOffsets(offsets), saved: saved}
	for u, err := range p.dir.Queues(ctx, read.QueueFilter{}, finding.Ignore) {
		if err != nil {
			return err
		}
		e.add(u)
	}
	e.endQueue()
	p.saveEnds(e.saved)
	slices.Reverse(e.cuts) // an interruption then leaves no zeros between units
	p.steps = append(p.steps, e.cuts...)
	if err := p.findTakenBack(ctx, l); err != nil {
		return err
	}
	return p.findLostPrepared(ctx, l)
}

// findLostPrepared lists the lost messages of open transactions in the state table, which are in no queue.
func (p *plan) findLostPrepared(ctx context.Context, l loss) error {
	for s, err := range transactions.StateTable(ctx, p.dir, finding.Ignore) {
		if err != nil {
			return err
		}
		if s.State == txstate.Prepared && l.covers(s.CommitOffset) {
			p.lostPrepared = append(p.lostPrepared, s.CommitOffset)
		}
	}
	return ctx.Err()
}

func (e *queueEditor) add(u read.QueueUnit) {
	if queueOf(u) != queueOf(e.last) || (u.Batch == nil) != (e.last.Batch == nil) {
		e.endQueue()
	}
	e.last = u
	lost := u.Unit != consumequeue.Filler() && e.loss.covers(u.PhysicalOffset)
	if !lost && !u.IsFiller() {
		if e.stale && u.Batch == nil { // a batch queue has no fillers
			filler, _ := ends.FillerRun{Topic: u.Topic, Before: e.before, After: u.Unit}.Filler(e.log)
			e.fill(u.Index, filler)
		}
		from, _ := u.Offsets()
		e.endGap(from)
		e.before = u.Unit
		return
	}
	size := int64(consumequeue.UnitSize)
	if u.Batch != nil {
		size = consumequeue.BatchUnitSize
	}
	e.gap.add(u.File, u.Offset, size, u.Index)
	e.stale = e.stale || lost
	if !u.IsFiller() {
		e.trackLost(u)
	}
}

func queueOf(u read.QueueUnit) names.Queue { return names.Queue{Topic: u.Topic, ID: u.QueueID} }

// trackLost adds the messages of a unit to the list of lost ones.
func (p *plan) trackLost(u read.QueueUnit) {
	from, end := u.Offsets()
	if n := len(p.lost); n > 0 {
		if l := &p.lost[n-1]; l.Topic == u.Topic && l.QueueID == u.QueueID && l.To == from-1 {
			l.To = end - 1
			return
		}
	}
	p.lost = append(p.lost, Lost{Topic: u.Topic, QueueID: u.QueueID, From: from, To: end - 1})
}

// endGap ends the current gap before the queue offset next.
func (e *queueEditor) endGap(next int64) {
	for ; e.listed < len(e.lost); e.listed++ {
		e.lost[e.listed].NextReadable = next
	}
	e.gap, e.stale = e.gap[:0], false
}

// fill overwrites the gap's units before a queue offset with a filler, and removes them from the gap.
func (e *queueEditor) fill(end int64, filler consumequeue.Unit) {
	for len(e.gap) > 0 && e.gap[0].index < end {
		r := &e.gap[0]
		n := min(end-r.index, (r.to-r.from)/consumequeue.UnitSize)
		e.steps = append(e.steps, Step{
			Op: Patch, File: r.file, Offset: r.from, Length: n * consumequeue.UnitSize, content: bytes.Repeat(filler.AppendTo(nil), int(n)),
			Why: fmt.Sprintf("%s; fillers from unit %d of %s/%d on", e.loss.why, r.index, e.last.Topic, e.last.QueueID),
		})
		r.index, r.from = r.index+n, r.from+n*consumequeue.UnitSize
		if r.from == r.to {
			e.gap = e.gap[1:]
		}
	}
}

// endQueue handles the gap at the end of the current queue.
func (e *queueEditor) endQueue() {
	u := &e.last
	_, end := u.Offsets()
	if e.stale && u.Batch == nil {
		e.keepTail(end)
	}
	if e.stale {
		for _, r := range e.gap {
			step := Step{Op: Patch, File: r.file, Offset: r.from, Length: r.to - r.from}
			if r.from == 0 { // RocketMQ takes the zeros at the start of a queue's last file for a unit
				step = Step{Op: Move, File: r.file}
			}
			step.Why = fmt.Sprintf("%s; %s/%d has none from unit %d on", e.loss.why, u.Topic, u.QueueID, r.index)
			e.cuts = append(e.cuts, step)
		}
	}
	e.endGap(end)
	e.before = consumequeue.Unit{}
}

// keepTail fills the part of the last gap that stays, and records where the queue continues. Its units ended at a queue offset.
func (e *queueEditor) keepTail(end int64) {
	topic, id, next := e.last.Topic, e.last.QueueID, end
	if !e.loss.keepsOffsets && e.listed < len(e.lost) {
		next = e.lost[e.listed].From
		if e.Reuse {
			e.saved.Lower(topic, id, next)
		}
	}
	given, readTo := next, e.readTo[topic][id]
	if !names.ReadByStore(topic) {
		given = max(next, min(end, readTo))
	}
	tail := ends.FillerRun{Topic: topic, Before: e.before}.Tail(e.gap[0].index, given, readTo, e.log)
	e.fill(tail.End, tail.Filler)
	if len(e.gap) == 0 {
		return
	}
	emptied := e.before == consumequeue.Unit{} && tail.End == tail.From && e.gap[0].from == 0
	shown := tail.End
	if emptied {
		shown = 0
	}
	keepEnd(e.saved, queueOf(e.last), given, shown)
	if emptied && tail.HasAnchor() {
		e.anchor(path.Dir(e.gap[0].file), tail)
	}
}

// anchor adds the file of fillers that shows RocketMQ where an emptied queue continues.
func (e *queueEditor) anchor(dir string, tail ends.Tail) {
	sizes, _ := e.dir.Sizes() // a check reports unreadable files
	size, end := sizes.Queue, tail.End*consumequeue.UnitSize
	if size <= 0 || size%consumequeue.UnitSize != 0 || end%size != 0 {
		return // RocketMQ does not load such a queue
	}
	e.replace(path.Join(dir, mappedfile.SegmentName(end-size)), bytes.Repeat(tail.Filler.AppendTo(nil), int(size/consumequeue.UnitSize)),
		fmt.Sprintf("%s; fillers show that %s/%d continues at %d", e.loss.why, e.last.Topic, e.last.QueueID, tail.End))
}
