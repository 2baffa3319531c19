package recovery

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// findUnitsPastEnd collects each queue's trailing units that point, in ascending order, past the end of the log.
func (p *queuePlanner) findUnitsPastEnd() error {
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
func (p *queuePlanner) logHasRecordOf(q *consumequeue.Queue, at int64) bool {
	sp := p.w.queues[names.Queue{Topic: q.Topic(), ID: q.ID()}]
	if sp == nil || at == 0 || at < sp.first || at > sp.last {
		return false
	}
	u, err := q.Get(at - 1)
	return err == nil && u.Valid() && !u.IsFiller() && u.PhysicalOffset < sp.lastPhysical
}

// missingText lists what the queues lack.
func (p *queuePlanner) missingText() string {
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

// gapText counts the messages in gaps of the log, which are lost in addition to those past its end.
func (p *queuePlanner) gapText() string {
	scratch := &queuePlanner{planning: &planning{Parts: p.Parts, d: &Decision{}}}
	for _, g := range p.d.Gaps {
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

func countOf(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// reportMissing reports the missing messages.
func (p *queuePlanner) reportMissing() {
	for q := range p.Queues.All() {
		l, ok := p.d.lacking[q]
		if !ok {
			continue
		}
		parts := withoutFillers(q, l)
		p.d.Lost = append(p.d.Lost, parts...)
		p.d.warnOfLoss(l, Warning{Kind: kinds.Missing, File: q.Dir(), From: p.w.end, Text: fmt.Sprintf(
			"%s: %s; the log ends at %d, before them. The next message gets queue offset %d or a higher one",
			countOf(messagesIn(parts), "message is missing", "messages are missing"), rangeText("queue offset", l.From, l.To), p.w.end, l.To+1)})
	}
}

// findLost finds the queue offsets whose records lie in gaps of the log or in skipped damage. It counts the gaps that have some.
func (p *queuePlanner) findLost() (gapsWithUnits int, _ error) {
	for i, g := range slices.Concat(p.d.Gaps, p.d.skippedRanges()) {
		before := len(p.d.Lost)
		for _, q := range p.d.queues {
			if err := p.findLostIn(q, g); err != nil {
				return 0, err
			}
		}
		if isGap := i < len(p.d.Gaps); isGap && len(p.d.Lost) > before {
			gapsWithUnits++
		}
	}
	return gapsWithUnits, nil
}

// findLostIn reports the queue offsets of one queue whose records lie in a range of the log.
func (p *queuePlanner) findLostIn(pl queuePlan, g Gap) error {
	q := pl.queue
	first, _ := q.Bounds()
	end := max(first, pl.end)
	var failed error
	search := func(bound int64) int64 {
		return first + int64(sort.Search(int(end-first), func(i int) bool {
			at := skipFillers(q, first+int64(i), end-1) // go by the next message
			u, err := q.Get(at)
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
	if p.d.inDamage(g.From) {
		p.d.Lost = append(p.d.Lost, withoutFillers(q, lost)...)
	} else { // every opening reports a missing segment, and must not read all its units
		p.d.Lost = append(p.d.Lost, lost)
	}
	p.d.warnOfLoss(lost, Warning{Kind: kinds.Lost, File: q.Dir(), From: g.From, To: g.To, Text: fmt.Sprintf(
		"%s between %d and %d; the next one that can be read is %d",
		rangeWithVerb("queue offset", from, to, "is lost: its record was", "are lost: their records were"), g.From, g.To, next)})
	return nil
}

// predictLost lists the queue offsets that the replay will pass over, because both their records and their units are lost.
func (p *queuePlanner) predictLost() {
	ends := make(map[*consumequeue.Queue]int64, len(p.d.queues))
	for _, pl := range p.d.queues {
		ends[pl.queue] = pl.end
	}
	for _, k := range p.w.sortedQueues() {
		if consumequeue.CheckName(k.Topic, k.ID) != nil {
			continue // in no queue
		}
		q, sp := p.Queues.Lookup(k.Topic, k.ID), p.w.queues[k]
		end, runs := ends[q], sp.missing
		if p.continuesAfterGap(q, end, sp) {
			runs = slices.Concat([][2]int64{{end, sp.first}}, runs)
		}
		for _, run := range runs {
			if from := max(run[0], end); from < run[1] {
				p.d.trackSkipped(Lost{Topic: k.Topic, QueueID: k.ID, From: from, To: run[1] - 1, NextReadable: run[1]})
			}
		}
	}
}

// continuesAfterGap reports whether a queue keeps units up to end, and its first walked record has a later, plausible queue offset.
func (p *queuePlanner) continuesAfterGap(q *consumequeue.Queue, end int64, sp *span) bool {
	if q == nil || sp.first <= end {
		return false
	}
	u, err := q.Get(end - 1)
	return err == nil && derive.FillerRunFits(sp.first-end, u.PhysicalOffset, sp.firstPhysical)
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
