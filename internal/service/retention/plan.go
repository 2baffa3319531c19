package retention

import (
	"context"
	"math"
	"sort"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file chooses what a pass does. The package comment has the rule.

// plan is one pass.
type plan struct {
	*survey
	*liveSet
	cutoff      int64                    // physical offset before which a limit takes the messages of consumers
	list        *kept.List               // without what has died
	goes        []mappedfile.SegmentInfo // the segments before the boundary
	weights     []int64                  // about the bytes that each segment would add to a kept file
	rewrites    [][]kept.File            // each run of files becomes one
	firstServed int64                    // physical offset of the first message in goes that consumers still need
	held        int64                    // the end of a segment that only pending records keep, because they may not be copied; or 0
	frees       int64                    // about the bytes
}

// choose returns the pass that meets the demand with the fewest messages, or else frees most. wanted is the physical offset before
// which the demand would like all segments gone.
func (s *survey) choose(ctx context.Context, run *expiry) (best *plan, wanted int64, err error) {
	cutoffs, least := s.cutoffs()
	wanted = max(s.aged, cutoffs[least])
	meets := func(i int) bool {
		if err != nil {
			return true
		}
		var p *plan
		if p, err = s.plan(ctx, run, cutoffs[i]); err != nil {
			return true
		}
		if p.frees >= s.excess || best == nil || p.frees > best.frees && best.frees < s.excess {
			best = p
		}
		return p.frees >= s.excess
	}
	from := least
	if s.reach > s.start { // dead bytes may be enough
		from = 0
	}
	for step, last := 1, len(cutoffs)-1; from <= last; step *= 2 { // the first try mostly succeeds
		if to := min(from+step-1, last); meets(to) {
			sort.Search(to-from, func(i int) bool { return meets(from + i) })
			break
		}
		from += step
	}
	return best, wanted, err
}

// cutoffs returns 0, and the end of each file whose messages a limit may take. least is the first that would be enough, if
// nothing else were dead and nothing were pending.
func (s *survey) cutoffs() (ends []int64, least int) {
	ends = []int64{0}
	taken := int64(0)
	add := func(end, size int64) {
		if taken < s.excess {
			least++
		}
		ends, taken = append(ends, end), taken+size
	}
	last := int64(math.MaxInt64)
	if s.minAge > 0 {
		last = s.agedEnd(s.segments, s.minAge)
	}
	for _, f := range s.files.Kept.List().Files {
		if s.excess > 0 && f.To <= last {
			add(min(f.To, s.start), f.Size())
		}
	}
	for _, f := range s.segments {
		if s.excess > 0 && s.endOf(f) <= last {
			add(s.endOf(f), f.Length)
		}
	}
	return ends, least
}

// plan returns the best pass if a limit takes the messages before a physical offset.
func (s *survey) plan(ctx context.Context, run *expiry, cutoff int64) (p *plan, err error) {
	p = &plan{survey: s, cutoff: cutoff, firstServed: math.MaxInt64}
	horizon := s.start
	for _, f := range s.segments {
		if s.endOf(f) <= max(cutoff, s.aged, s.reach) {
			p.goes, horizon = append(p.goes, f), s.endOf(f)
		}
	}
	d := p.deletion(run, max(cutoff, s.aged))
	d.Before = horizon
	if err := s.ask(ctx, d); err != nil {
		return nil, err
	}
	if p.liveSet, err = s.liveBefore(horizon, cutoff); err != nil {
		return nil, err
	}
	if p.weights, err = p.weigh(p.goes); err != nil {
		return nil, err
	}
	if notes := s.live.Notes; notes != nil {
		from := s.live.NotesFrom
		for _, void := range s.live.NotesVoid {
			if from < void {
				p.add(notes, kept.Span{From: from, To: void}, false)
			}
			from = max(from, void+1)
		}
		p.add(notes, kept.Span{From: from, To: math.MaxInt64}, false)
	}
	if p.list, err = s.files.Kept.Narrow(p.queues, s.start); err != nil {
		return nil, err
	}
	if p.hasOnlyNotes() {
		p.list = kept.NewList(s.start, nil, nil)
	}
	p.frees = s.files.Kept.List().Bytes() - p.list.Bytes()
	p.chooseRewrites()
	p.chooseBoundary()
	return p, nil
}

func (p *plan) isNotes(name names.Queue) bool { return p.byName[name] == p.live.Notes }

func (p *plan) hasOnlyNotes() bool {
	for name := range p.list.Queues {
		if !p.isNotes(name) {
			return false
		}
	}
	return true
}

// score says how much it pays to free some bytes, of which some are live.
func (p *plan) score(bytes, live int64) int64 {
	if p.excess > 0 && !p.isFull() { // a full disk has only its reserve for the copies
		return bytes - live - live/p.price
	}
	return bytes - 2*live
}

// chooseBoundary shortens goes.
func (p *plan) chooseBoundary() {
	segment, agreed := p.files.Log.SegmentSize(), p.store.Agreed()
	due := min(max(p.cutoff, p.aged), p.awaitedAt)
	var best, bestDue int      // numbers of segments
	var sum, most, ofDue int64 // sums of scores
	for i, f := range p.goes {
		live, end := p.weights[i], p.endOf(f)
		isForced := p.force && end <= due
		isHeld := p.pinned(f.Start, end) != service.Counts{} || live > 0 && !p.mayKeep
		if isHeld && !isForced {
			if end <= p.firstServed {
				p.held = end
			}
			break
		}
		if isForced || end <= agreed {
			sum += max(0, segment-live)
		} else {
			sum += p.score(segment, live)
		}
		if sum >= most {
			best, most = i+1, sum
		}
		if isFree := live == 0 && bestDue == i; best == i+1 && (end <= max(due, agreed) || isFree) {
			bestDue, ofDue = best, sum
		}
	}
	if p.excess <= 0 && !p.isFull() && most-ofDue < 2*segment {
		best = bestDue
	}
	for i, f := range p.goes[:best] {
		isEnough := p.excess > 0 && p.frees >= p.excess && p.endOf(f) > max(p.aged, agreed)
		if isEnough && p.weights[i] > 0 { // puts may be waiting; a later round copies the rest
			best = i
			break
		}
		p.frees += f.Length
		if p.mayKeep {
			p.frees -= p.weights[i]
		}
	}
	p.goes = p.goes[:best]
}

// isSmall reports whether a kept file should share the next file that is written beside it.
func (p *plan) isSmall(f kept.File) bool {
	return f.Size()-f.Dead < p.files.Log.SegmentSize()/16 && !p.unreadable[f.Sum]
}

// chooseRewrites finds the kept files that have too many dead bytes, together with their small neighbours.
func (p *plan) chooseRewrites() {
	var files []kept.File
	var bytes, live int64
	endRun := func() {
		if bytes > live && p.score(bytes, live) >= 0 && p.store.MayKeep() {
			p.rewrites, p.frees = append(p.rewrites, files), p.frees+bytes-live
		}
		files, bytes, live = nil, 0, 0
	}
	for _, f := range p.list.Files {
		own := max(0, f.Size()-f.Dead)
		pays := p.score(f.Size(), own) >= 0 && !p.unreadable[f.Sum]
		spoils := p.score(bytes, live) >= 0 && p.score(bytes+f.Size(), live+own) < 0
		if !pays && !p.isSmall(f) || spoils || live+own > p.files.Log.SegmentSize() {
			endRun()
		}
		if pays || p.isSmall(f) {
			files, bytes, live = append(files, f), bytes+f.Size(), live+own
		}
	}
	endRun()
}
