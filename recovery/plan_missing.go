package recovery

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// endsWithFile reports whether data reaches the end of the last segment. A whole segment ends with a blank or with
// zeros.
func (p *planner) endsWithFile() bool {
	r, v, err := p.Log.ReadCopy(p.w.last)
	if err != nil {
		return false
	}
	v.Release()
	return p.w.beyond.NotZero || (p.w.last+int64(r.Size))%p.Log.SegmentSize() == 0
}

// findUnitsPastEnd collects each queue's trailing units that point, in ascending order, past the end of the log.
func (p *planner) findUnitsPastEnd() error {
	p.d.lacking = make(map[*consumequeue.Queue]Lost)
	for q := range p.Queues.All() {
		found, err := p.foundEnd(q)
		if err != nil {
			return err
		}
		if err := q.SetMax(found); err != nil {
			return err
		}
		first, _ := q.Bounds()
		from, next := found, int64(math.MaxInt64)
		for at := found - 1; at >= first; at-- {
			u, err := q.Get(at)
			if err == nil && u.IsFiller() {
				continue
			}
			if err != nil || !u.Valid() || u.PhysicalOffset < p.w.end || u.End() > next {
				break
			}
			from, next = at, u.PhysicalOffset
		}
		pastEnd := found - from
		onlyUnitIsDamaged := pastEnd == 1 && p.logHasRecordOf(q, from)
		if pastEnd > 0 && !onlyUnitIsDamaged {
			p.d.lacking[q] = Lost{Topic: q.Topic(), QueueID: q.ID(), From: from, To: found - 1, NextReadable: found}
		}
	}
	return nil
}

// logHasRecordOf reports whether the records of a queue reach the queue offset at. A single unit there that points past
// the log is then damaged, and the replay rewrites it. A record must follow that of the previous unit; otherwise the
// records could belong to a deleted topic of the same name.
func (p *planner) logHasRecordOf(q *consumequeue.Queue, at int64) bool {
	sp := p.w.queues[names.Queue{Topic: q.Topic(), ID: q.ID()}]
	if sp == nil || at == 0 || at < sp.first || at > sp.last {
		return false
	}
	u, err := q.Get(at - 1)
	return err == nil && u.Valid() && !u.IsFiller() && u.PhysicalOffset < sp.lastPhysical
}

// queueWithUnits returns the first queue that has a unit of a message, or nil.
func (p *planner) queueWithUnits() *consumequeue.Queue {
	for q := range p.Queues.All() {
		if q.MaxPhysical() > 0 {
			return q
		}
	}
	return nil
}

// queuePastFiles returns a queue whose units point past the last segment, or nil.
func (p *planner) queuePastFiles() *consumequeue.Queue {
	segments := p.Log.Queue().Segments()
	if len(segments) == 0 {
		return nil
	}
	end := segments[len(segments)-1].Start + p.Log.SegmentSize()
	for q := range p.d.lacking {
		if q.MaxPhysical() > end {
			return q
		}
	}
	return nil
}

// queuesExpectingRecord returns the queues whose first unit past the end of the log points exactly at that end.
func (p *planner) queuesExpectingRecord() (queues []*consumequeue.Queue) {
	for q, l := range p.d.lacking {
		if u, err := q.Get(l.From); err == nil && u.PhysicalOffset == p.w.end {
			queues = append(queues, q)
		}
	}
	return queues
}

// longerLogEvidence returns the evidence that the log was longer at the clean stop, or "".
func (p *planner) longerLogEvidence() string {
	if p.Hint != nil && p.Hint.LogEnd >= 0 && p.Hint.LastRecord >= 0 {
		switch last := p.Hint.LastRecord; {
		case last >= p.w.end:
			return fmt.Sprintf("it continued with a record starting at %d when the store was last closed", last)
		case last == p.w.last:
			return "" // a replica may have been receiving a further record
		}
	}
	checkpointIsLater := max(p.Checkpoint.Physic, p.Checkpoint.Logics) > p.w.lastTime
	if len(p.d.lacking) > 0 {
		if checkpointIsLater || p.endsInside() { // otherwise the units may be left over from a cut by RocketMQ
			return "queues point past that"
		}
	}
	if !p.queuesBehind() {
		return "" // the queues end where the log does
	}
	if p.Index != nil {
		for _, f := range p.Index.Files() {
			if f.Damaged == nil && f.Header.Keys() > 0 && f.Header.EndOffset >= p.w.end && f.Header.EndTimestamp >= p.w.lastTime {
				return fmt.Sprintf("the index knows a record at %d", f.Header.EndOffset)
			}
		}
	}
	if checkpointIsLater {
		return fmt.Sprintf("the checkpoint covers a record stored at %d, and the last one was stored at %d", max(p.Checkpoint.Physic, p.Checkpoint.Logics), p.w.lastTime)
	}
	return ""
}

// endsInside reports whether the log ends in a short segment, or exactly where a queue expects a record.
func (p *planner) endsInside() bool {
	for _, n := range p.Log.Queue().Notices() {
		if n.Kind == mappedfile.ShortSegment {
			return true
		}
	}
	return len(p.queuesExpectingRecord()) > 0
}

// queuesBehind reports whether a queue lacks units for records in the log. The queues then do not prove how long the
// log was.
func (p *planner) queuesBehind() bool {
	for k, sp := range p.w.queues {
		q := p.Queues.Lookup(k.Topic, k.ID)
		if q == nil {
			return true
		}
		if _, end := q.Bounds(); end <= sp.last {
			return true
		}
	}
	return false
}

// missingText lists what the queues lack.
func (p *planner) missingText() string {
	total, list := int64(0), []string{}
	for q := range p.Queues.All() {
		l, ok := p.d.lacking[q]
		if !ok || l.Topic == names.BatchTopic {
			continue
		}
		n := messagesIn(withoutFillers(q, l))
		total += n
		const most = 10
		if len(list) < most {
			list = append(list, fmt.Sprintf("%d of %s/%d from queue offset %d on", n, l.Topic, l.QueueID, l.From))
		} else if len(list) == most {
			list = append(list, "…")
		}
	}
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("; %s: %s", countOf(total, "message is missing", "messages are missing"), strings.Join(list, ", ")) + p.gapText()
}

func countOf(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// reportMissing reports the missing messages.
func (p *planner) reportMissing() {
	for q := range p.Queues.All() {
		l, ok := p.d.lacking[q]
		if !ok {
			continue
		}
		parts := withoutFillers(q, l)
		p.d.Lost = append(p.d.Lost, parts...)
		p.d.warnOfLoss(l, Warning{Kind: KindMissing, File: q.Dir(), From: p.w.end, Text: fmt.Sprintf(
			"%s: %s; the log ends at %d, before them. The next message gets queue offset %d or a higher one",
			countOf(messagesIn(parts), "message is missing", "messages are missing"), rangeText("queue offset", l.From, l.To), p.w.end, l.To+1)})
	}
}

// partOfLog returns the refusal of a store that has only part of its log.
func partOfLog(format string, args ...any) *RefusedError {
	return refuse(KindPartOfLog, CommitLogDir, 0, "%s; nothing was changed: name the other directories of the log with %v, restore the files, "+
		"or %v to continue without them; reading still works", fmt.Sprintf(format, args...), remedy.LogDirs, remedy.Reopen{OnDamage: "skip"})
}

// refuseSeveralGaps refuses a log that looks like one of several log directories: queues point into several gaps, or into
// a gap that no record follows. A single gap in the middle is just a lost file. The marker remembers accepted gaps.
func (p *planner) refuseSeveralGaps() {
	gaps, last := p.gaps(), p.w.last
	if p.d.batch != nil {
		last = p.d.batch.Start
	}
	if p.gapsWithUnits == 0 || p.opts.OnDamage != Refuse || p.d.Refused != nil {
		return
	}
	oneGapInTheMiddle := p.gapsWithUnits == 1 && last >= gaps[len(gaps)-1].From
	if oneGapInTheMiddle {
		return
	}
	acceptedBefore := p.Hint != nil && p.Hint.LogEnd < 0 && p.Hint.Fingerprint == GapsFingerprint(p.Log)
	if acceptedBefore {
		return
	}
	places := "a place"
	if len(gaps) > 1 {
		places = fmt.Sprintf("%d places, the first", len(gaps))
	}
	p.d.Refused = partOfLog("log files are missing in %s from %d to %d, and queues have messages there", places, gaps[0].From, gaps[0].To)
}

// findLost finds the queue offsets whose records lie in gaps of the log.
func (p *planner) findLost() error {
	gaps := p.gaps()
	p.d.Gaps = gaps
	for _, g := range gaps {
		before := len(p.d.Lost)
		for _, q := range p.d.queues {
			if err := p.findLostIn(q, g); err != nil {
				return err
			}
		}
		if len(p.d.Lost) > before {
			p.gapsWithUnits++
		}
	}
	for _, h := range p.d.damaged {
		for _, q := range p.d.queues {
			if err := p.findLostIn(q, Gap{h.from, h.to}); err != nil {
				return err
			}
		}
	}
	return nil
}

// gaps returns the gaps between the log's segments.
func (p *planner) gaps() []Gap { return gapsOf(p.Log) }

func gapsOf(log *commitlog.Log) []Gap {
	var gaps []Gap
	segments := log.Queue().Segments()
	for i := 1; i < len(segments); i++ {
		if end := segments[i-1].Start + log.SegmentSize(); segments[i].Start != end {
			gaps = append(gaps, Gap{From: end, To: segments[i].Start})
		}
	}
	return gaps
}

func (p *planner) findLostIn(pl queuePlan, g Gap) error {
	q := pl.queue
	first, _ := q.Bounds()
	end := max(first, pl.end)
	var failed error
	search := func(bound int64) int64 {
		return first + int64(sort.Search(int(end-first), func(i int) bool {
			at := first + int64(i)
			u, err := q.Get(at)
			for ; err == nil && u.IsFiller() && at+1 < end; u, err = q.Get(at) { // go by the next message
				at++
			}
			if errors.Is(err, mappedfile.ErrOutOfRange) { // between two files: use the next file
				u, err = q.Get(fileStartAfter(q, at))
			}
			if err != nil {
				failed = err
				return true
			}
			noMessageFollows := u.IsFiller() && at == end-1
			return noMessageFollows || u.PhysicalOffset >= bound
		}))
	}
	from, next := search(g.From), search(g.To)
	if failed != nil || from == next {
		return failed
	}
	to := next - 1
	from, next = skipFillers(q, from, end), skipFillers(q, next, end)
	lost := Lost{Topic: q.Topic(), QueueID: q.ID(), From: from, To: to, NextReadable: next}
	if g.To-g.From < p.Log.SegmentSize() {
		p.d.Lost = append(p.d.Lost, withoutFillers(q, lost)...)
	} else { // every opening reports a missing segment, and must not read all its units
		p.d.Lost = append(p.d.Lost, lost)
	}
	p.d.warnOfLoss(lost, Warning{Kind: KindLost, File: q.Dir(), From: g.From, To: g.To, Text: fmt.Sprintf(
		"%s between %d and %d; the next one that can be read is %d",
		rangeWithVerb("queue offset", from, to, "is lost: its record was", "are lost: their records were"), g.From, g.To, next)})
	return nil
}

// skipFillers returns the first queue offset in [at, end) whose unit is not a filler, or end.
func skipFillers(q *consumequeue.Queue, at, end int64) int64 {
	for ; at < end; at++ {
		if u, err := q.Get(at); err != nil || !u.IsFiller() {
			break
		}
	}
	return at
}

// withoutFillers splits a range of lost offsets at its fillers, which had no message to lose.
func withoutFillers(q *consumequeue.Queue, l Lost) (parts []Lost) {
	for at := l.From; at <= l.To; at++ {
		if u, err := q.Get(at); err == nil && u.IsFiller() {
			continue
		}
		if n := len(parts); n == 0 || parts[n-1].To != at-1 {
			parts = append(parts, Lost{Topic: l.Topic, QueueID: l.QueueID, From: at, NextReadable: l.NextReadable})
		}
		parts[len(parts)-1].To = at
	}
	return parts
}

// messagesIn counts the queue offsets of ranges.
func messagesIn(lost []Lost) (n int64) {
	for _, l := range lost {
		n += l.To - l.From + 1
	}
	return n
}

// gapText counts the messages in gaps of the log, which are lost in addition to those past its end.
func (p *planner) gapText() string {
	scratch := &planner{Parts: p.Parts, d: &Decision{}}
	for _, g := range p.gaps() {
		for q := range p.Queues.All() {
			_, end := q.Bounds()
			if scratch.findLostIn(queuePlan{queue: q, end: end}, g) != nil {
				return "; more are in gaps of the log"
			}
		}
	}
	scratch.d.omitBatchRecords()
	total := messagesIn(scratch.d.Lost)
	if total == 0 {
		return ""
	}
	return fmt.Sprintf("; gaps in the log lack %d more", total)
}

// refuseRenamedSegment names a file such as NAME.bak that may hold what the log lacks. At the end of the log OnDamage does not
// override this, because new records would take the offsets of that file.
func (p *planner) refuseRenamedSegment() {
	kind := KindPartOfLog
	if p.d.Refused != nil {
		kind = p.d.Refused.Kind
	}
	if kind != KindPartOfLog && kind != KindMissing && kind != KindEmptyLog {
		return
	}
	for _, n := range p.Log.Queue().Notices() {
		start, ok := derive.RenamedSegment(n.File)
		expired := start < p.d.LogStart && p.w.last >= 0
		if !ok || expired || slices.ContainsFunc(p.Log.Queue().Segments(), func(s mappedfile.SegmentInfo) bool { return s.Start == start }) {
			continue
		}
		mayHoldLostEnd := len(p.d.lacking) > 0 && start > p.w.last
		if p.d.Refused != nil || mayHoldLostEnd {
			p.d.Refused = refuse(kind, n.File, 0, "the log lacks the segment %s; nothing was changed: %s", mappedfile.SegmentName(start), remedy.RenameSegment)
			return
		}
	}
}

// refuseUnnamedFolders refuses a store whose numbered folders, such as commitlog2, hold segments that the log lacks. OnDamage
// does not override this, because nothing is lost yet.
func (p *planner) refuseUnnamedFolders() error {
	entries, err := p.FS.ReadDir(".")
	if err != nil {
		return err
	}
	var folders []string
	for _, e := range entries {
		if derive.IsNumberedLogFolder(e.Name()) && p.continuesLog(e.Name()) {
			folders = append(folders, e.Name())
		}
	}
	if len(folders) > 0 {
		p.d.Refused = refuse(KindPartOfLog, folders[0], 0,
			"this folder holds further files of the log; nothing was changed: %v to use them all, "+
				"or move the folder away if it belongs to another log", remedy.Reopen{LogFolders: append([]string{CommitLogDir}, folders...)})
	}
	return nil
}

// continuesLog reports whether a folder has segments from the start of the log on, and shares none with it as a backup would.
func (p *planner) continuesLog(folder string) bool {
	entries, _ := p.FS.ReadDir(folder) // an unreadable folder proves nothing
	segments, later := p.Log.Queue().Segments(), false
	for _, e := range entries {
		start, ok := mappedfile.ParseSegmentName(e.Name())
		if ok && slices.ContainsFunc(segments, func(s mappedfile.SegmentInfo) bool { return s.Start == start }) {
			return false
		}
		if ok && start >= p.d.LogStart {
			later = true
		}
	}
	return later
}
