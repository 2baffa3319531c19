package recovery

import (
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// queuePlanner decides what the queues need: how far back the replay must begin, where each queue is cut, and which of its
// messages are lost.
type queuePlanner struct {
	*planning

	ends      map[*consumequeue.Queue]int64 // see foundEnd
	durable   int64                         // the units of earlier records survived the stop; see foundEnd
	short     map[string]bool               // see shortQueues
	confirmed map[unitPlace]bool            // see confirmEdges
}

// prepareWalk forgets what depends on the previous walk, and tells the new one which records get no units.
func (p *queuePlanner) prepareWalk() {
	p.confirmed = nil
	if p.Unclean {
		p.durable = min(p.d.Start, p.checkpointed())
		clear(p.ends)
	}
	p.w.offsetTaken, p.w.deletions = p.offsetTaken, p.d.deleted.rules
}

// planTrusted leaves each queue as it is.
func (p *queuePlanner) planTrusted() error {
	for q := range p.Queues.All() {
		_, end := q.Bounds()
		p.d.queues = append(p.d.queues, queuePlan{queue: q, end: end})
	}
	_, err := p.findLost()
	return err
}

// planQueues decides where each queue is cut before the replay fills in what is missing.
func (p *queuePlanner) planQueues() error {
	for q := range p.Queues.All() {
		found, err := p.foundEnd(q)
		if err != nil {
			return err
		}
		if err := q.SetMax(found); err != nil {
			return err
		}
		pl := queuePlan{queue: q}
		if pl.end, err = p.queueEnd(q, found); err != nil {
			return err
		}
		stale := found
		if l, ok := p.d.lacking[q]; ok {
			stale = l.From // reportMissing covers the rest
		}
		if pl.end < stale {
			p.d.warn(Warning{Kind: kinds.StaleUnits, File: q.Dir(), From: pl.end, To: stale, Text: rangeWithVerb(
				"unit", pl.end, stale-1, "fits", "fit") + " no record of the log; cut"})
		}
		if sp := p.w.queues[names.Queue{Topic: q.Topic(), ID: q.ID()}]; sp != nil {
			pl.walkedEnd = sp.last + 1
			if err := p.planRebuild(&pl, sp, found); err != nil {
				return err
			}
			if err := p.planDanglingUnits(&pl, sp); err != nil {
				return err
			}
		}
		pl.cut = p.needsTruncation(q, pl.end, found)
		p.d.queues = append(p.d.queues, pl)
	}
	p.d.lacksUnits = p.firstLacking()
	p.d.LackedUnits = p.d.lacksUnits < p.d.LogEnd
	p.trackAddedUnits()
	p.warnOfGuessedLevels()
	return nil
}

// needsTruncation reports whether the files of a queue must change, so that it ends at end. Its units end at found.
func (p *queuePlanner) needsTruncation(q *consumequeue.Queue, end, found int64) bool {
	if end < found {
		return true
	}
	crashLeftBytes := p.Unclean && !q.EndsCleanlyAt(end)
	return crashLeftBytes || q.Untidy() || p.short[q.Dir()]
}

// firstLacking returns the physical offset of the first walked record that the planned queues may lack, or the end of the log.
func (p *queuePlanner) firstLacking() int64 {
	from := p.d.LogEnd
	for k, sp := range p.w.queues {
		if p.Queues.Lookup(k.Topic, k.ID) == nil {
			from = min(from, sp.firstPhysical)
		}
	}
	for _, pl := range p.d.queues {
		sp := p.w.queues[names.Queue{Topic: pl.queue.Topic(), ID: pl.queue.ID()}]
		if sp != nil && pl.end <= sp.last && sp.firstPhysical < from {
			from = min(from, max(sp.firstPhysical, p.endOf(pl.queue, pl.end)))
		}
	}
	return from
}

// shortQueues returns the folders of the queues whose last file is short or empty.
func (p *Parts) shortQueues() map[string]bool {
	short := make(map[string]bool)
	for _, n := range p.Queues.Notices() {
		if n.Kind == mappedfile.ShortSegment || n.Kind == mappedfile.EmptySegment {
			short[path.Dir(n.File)] = true
		}
	}
	return short
}

// checkQueueFolders refuses a store that has a file where the folder of a queue with messages belongs.
func (p *queuePlanner) checkQueueFolders() {
	taken := make(map[string]bool)
	for _, n := range p.Queues.Notices() {
		if n.Kind == mappedfile.ForeignFile {
			taken[n.File] = true
		}
	}
	if len(taken) == 0 || p.d.Refused != nil {
		return
	}
	for _, k := range p.w.sortedQueues() {
		for _, name := range []string{path.Join(QueueDir, k.Topic), path.Join(QueueDir, k.String())} {
			if taken[name] && p.Queues.Lookup(k.Topic, k.ID) == nil {
				p.d.Refused = &RefusedError{Kind: kinds.PlaceTaken, File: name, Text: fmt.Sprintf(
					"not a folder, but queue %v needs this name for its messages; nothing was changed: move it away", k)}
				return
			}
		}
	}
}

// queueEnd returns where a queue is cut before the replay: after its last walked record, or else after its last good
// unit.
func (p *queuePlanner) queueEnd(q *consumequeue.Queue, found int64) (int64, error) {
	sp := p.w.queues[names.Queue{Topic: q.Topic(), ID: q.ID()}]
	if sp == nil {
		return p.goodEnd(q, found)
	}
	if found <= sp.last && !p.Unclean {
		p.d.warn(Warning{Kind: kinds.QueueBehind, File: q.Dir(), Text: fmt.Sprintf(
			"the queue ends at %d, the log has records up to %d; the missing units are rebuilt", found, sp.last)})
	}
	first, _ := q.Bounds()
	return p.skipLostUnits(q, max(first, min(found, sp.last+1)), found), nil
}

// planRebuild plans to rebuild a queue that lacks files whose records are still in the log. The queue is cut before the first
// of those files, and the replay writes all later units again. The walk has gone back far enough for that (queueNeeds).
//
// The log does not show the end of a queue whose last messages are lost. So that end is saved before the cut (saveLostEnds).
// For example, a queue has the units 0 to 59 in three files, and the second file is gone. Message 59 was skipped as damaged.
// Recovery saves 60, cuts the queue at 20, and replays the messages 20 to 58. After a crash in between, the queue is merely behind.
func (p *queuePlanner) planRebuild(pl *queuePlan, sp *span, found int64) error {
	q := pl.queue
	warn := func(format string, args ...any) {
		p.d.warn(Warning{Kind: kinds.QueueFileGone, File: q.Dir(), Text: fmt.Sprintf(format, args...)})
	}
	first, _ := q.Bounds()
	from, to := p.gapBetweenFiles(q)
	switch {
	case sp.first < first && len(q.Segments()) > 0:
		good, err := p.goodEnd(q, found)
		if err != nil {
			return err
		}
		foreign := good == first // the files have no good unit, so their end means nothing
		if !foreign && !hasRoomBefore(q, sp) {
			warn("the first file of the queue begins at %d, the first record of the log says %d, which is impossible; the queue is unchanged", first, sp.first)
			return nil
		}
		warn("the first file of the queue begins at %d, the log has records from %d on; the queue is rebuilt", first, sp.first)
		from = 0
		if foreign {
			pl.end = 0
		}
	case from >= 0 && from < pl.end:
		warn("%s in no file; the queue is rebuilt from %d on", rangeWithVerb("unit", from, to-1, "is", "are"), from)
	default:
		return nil
	}
	if pl.end > pl.walkedEnd {
		pl.formerEnd = pl.end
	}
	pl.rebuild, pl.end = true, from
	return nil
}

// hasRoomBefore reports whether the log has room for the records from the first walked one to that of the queue's first unit.
// Otherwise the walked record states a wrong queue offset, which only a seal would show.
func hasRoomBefore(q *consumequeue.Queue, sp *span) bool {
	first, _ := q.Bounds()
	u, err := q.Get(first)
	return err == nil && u.Valid() && u != consumequeue.Filler() && derive.FillerRunFits(first-sp.first, sp.firstPhysical, u.PhysicalOffset)
}

// skipLostUnits moves end past fillers and past the units of records in gaps or skipped damage, so that their offsets are
// not reused.
func (p *queuePlanner) skipLostUnits(q *consumequeue.Queue, end, found int64) int64 {
	if end >= found {
		return end
	}
	gaps, last := slices.Concat(p.d.Gaps, p.d.skippedRanges()), int64(0)
	if u, err := q.Get(end - 1); err == nil && u.Valid() && !u.IsFiller() {
		last = u.End()
	}
	for ; end < found; end++ {
		u, err := q.Get(end)
		holdsRecord := func(g Gap) bool { return g.From <= u.PhysicalOffset && u.End() <= g.To }
		if err == nil && u.IsFiller() {
			continue
		}
		if err != nil || !u.Valid() || u.PhysicalOffset < last || !slices.ContainsFunc(gaps, holdsRecord) {
			break
		}
		last = u.End()
	}
	return end
}

// gapBetweenFiles returns the queue offsets of the first gap between queue files whose records may still exist, or
// -1, -1.
func (p *queuePlanner) gapBetweenFiles(q *consumequeue.Queue) (from, to int64) {
	files := q.Segments()
	for i := 1; i < len(files); i++ {
		from, to = (files[i-1].Start+p.Queues.SegmentSize())/consumequeue.UnitSize, files[i].Start/consumequeue.UnitSize
		if from >= to {
			continue
		}
		if u, err := q.Get(to); err != nil || u.IsFiller() || u.PhysicalOffset > p.d.LogStart {
			return from, to
		}
	}
	return -1, -1
}

// warnOfGuessedLevels warns about each level whose missing units get guessed delivery times.
func (p *queuePlanner) warnOfGuessedLevels() {
	for _, k := range p.w.sortedQueues() {
		if k.Topic == names.ScheduleTopic && p.rules().GuessesLevel(k.ID) && p.isBehind(k) {
			p.d.warn(Warning{Kind: kinds.DelayLevels, File: path.Join(QueueDir, k.String()), Text: p.rules().GuessText(k.ID)})
		}
	}
}

// isBehind reports whether a walked queue is missing, or ends before its last walked record.
func (p *queuePlanner) isBehind(k names.Queue) bool {
	q := p.Queues.Lookup(k.Topic, k.ID)
	if q == nil {
		return true
	}
	_, end := q.Bounds()
	return end <= p.w.queues[k].last
}

// offsetTaken reports whether a record before end already has the queue offset of pl.
func (p *queuePlanner) offsetTaken(pl derive.Placement, end int64) bool {
	q := p.Queues.LookupBytes(pl.Topic, pl.QueueID)
	if q == nil {
		return false
	}
	u, err := q.Get(pl.QueueOffset)
	return err == nil && u.Valid() && !u.IsFiller() && u.PhysicalOffset < end
}

// trackAddedUnits remembers which queues the replay will add units to, and warns of the queues that are gone.
func (p *queuePlanner) trackAddedUnits() {
	for _, k := range p.w.sortedQueues() {
		sp := p.w.queues[k]
		dir := path.Join(QueueDir, k.String())
		q := p.Queues.Lookup(k.Topic, k.ID)
		if consumequeue.CheckName(k.Topic, k.ID) != nil {
			continue // in no queue
		}
		if q == nil {
			p.d.addedUnits = append(p.d.addedUnits, Change{dir, fmt.Sprintf("created with units up to %d", sp.last)})
			if !p.Unclean {
				p.d.warn(Warning{Kind: kinds.QueueGone, File: dir, Text: "the queue is missing; rebuilt from the log"})
			}
			continue
		}
		if _, end := q.Bounds(); end <= sp.last {
			p.d.addedUnits = append(p.d.addedUnits, Change{dir, rangeText("unit", end, sp.last) + " added"})
		}
	}
}

// warnOfEnds reports a damaged file of ends.
func (p *queuePlanner) warnOfEnds() {
	if damage := p.queueEnds().Damage(); damage != nil {
		p.d.warn(Warning{Kind: kinds.IdleQueues, File: layout.Ends, Text: damage.Error() + "; queues without files restart at 0"})
	}
}

// predictWarnings adds the warnings of the replay about unsafe topic names. Wrong units, duplicate offsets and gaps show only in
// the replay itself.
func (p *queuePlanner) predictWarnings() {
	for _, k := range p.w.sortedQueues() {
		if err := consumequeue.CheckName(k.Topic, k.ID); err != nil {
			p.d.warn(Warning{Kind: kinds.UnsafeTopic, File: derive.CommitLogDir, Offset: p.w.queues[k].firstPhysical, Text: err.Error()})
		}
	}
}
