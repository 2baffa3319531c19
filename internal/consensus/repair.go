package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// The pace of the background pass.
const (
	scrubRate  = 8 << 20 // bytes a second
	scrubAfter = 2       // election timeouts from the start
	scrubRest  = 40      // election timeouts between two passes
)

// peerRepairs is a member's state for the repair of damage.
type peerRepairs struct {
	online  bool // the member runs, so it can ask its peers
	store   atomic.Pointer[peerrepair.Store]
	damaged chan struct{} // signals damage in a compaction log
	count   atomic.Int64
	reads   sync.Map   // by physical offset, the func() error that readers wait for
	kept    sync.Map   // by the name of a damaged kept file, whether another member may have a sound one
	whole   sync.Mutex // held while a reader has a whole segment compared
	writing sync.Mutex
	reopens atomic.Bool // see watchLosses
}

// Attach implements peerrepair.BrokerGroup.
func (r replicator) Attach(s *peerrepair.Store) { r.member.peerRepairs.store.Store(s) }

// RepairedUnits implements peerrepair.BrokerGroup.
func (r replicator) RepairedUnits(n int) { r.member.peerRepairs.count.Add(int64(n)) }

// Repair implements peerrepair.BrokerGroup. Readers of one record share an attempt.
func (r replicator) Repair(offset int64) error {
	m := r.member
	attempt, _ := m.peerRepairs.reads.LoadOrStore(offset, sync.OnceValue(func() error {
		defer m.peerRepairs.reads.Delete(offset)
		return m.repairRecord(offset)
	}))
	return attempt.(func() error)()
}

// repairRecord compares one record first, because a client may have made the offset up. Only the whole segment can be
// checked against the agreed sum.
func (m *Member) repairRecord(offset int64) error {
	store := m.peerRepairs.store.Load()
	seg, ok := m.agreedBefore(offset + 1)
	if store == nil || !ok {
		return errors.New("this member has not caught up with its group")
	}
	peers := m.findCopies(m.current().Peers, offset+1)
	record := peerrepair.Span{From: offset, Until: offset + 1, End: seg.End}
	probe := func() (disputed bool, err error) {
		c, err := peers.compare(store.Log, record)
		if err != nil {
			return false, err
		}
		return c.Disputed(), c.Unheard
	}
	if disputed, err := probe(); !disputed {
		return err
	}
	m.peerRepairs.whole.Lock()
	defer m.peerRepairs.whole.Unlock()
	if disputed, err := probe(); !disputed { // another reader was faster
		return err
	}
	_, _, err := peers.repair(store.Log, seg, seg.Span(), store.Apply)
	return err
}

// agreedBefore returns the segment that holds the last byte before a physical offset, if that byte is agreed and stored.
func (m *Member) agreedBefore(offset int64) (peerrepair.Segment, bool) {
	store := m.peerRepairs.store.Load()
	if store == nil {
		return peerrepair.Segment{}, false
	}
	start, _ := store.Segments.Bounds()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.segment(store.Log, offset-1), start < offset && offset <= m.state.End
}

func (s *state) segment(l peerrepair.Log, offset int64) peerrepair.Segment {
	start := l.StartOf(offset)
	sum, ok := s.Sums[start]
	return peerrepair.Segment{Start: start, End: min(start+l.SegmentSize, s.End), Sum: sum, HasSum: ok}
}

// repair compares a span with the other copies and applies the patches. A segment with a sum is compared whole, and exact
// reports that it now has that sum. If no choice of versions gives the sum, nothing is written until all members answer.
//
// With p.fills, fillers replace the records of which no member has a sound copy. Giving a record up needs no entry: the last
// filler gets a born time that restores the segment's sum, so the other members take it as an ordinary repair. That works without
// a leader.
func (p *copies) repair(l peerrepair.Log, seg peerrepair.Segment, s peerrepair.Span, apply func([]peerrepair.Patch) ([]string, error)) (next int64, exact bool, err error) {
	c, err := p.compare(l, s)
	if err != nil {
		return 0, false, err
	}
	if exact = seg.HasSum && c.Match(seg.Sum); exact {
		c.Unheard = nil
	} else if seg.HasSum && c.Unheard != nil {
		return c.Next, false, c.Unheard
	} else if seg.HasSum {
		p.opts.Logger.Error("a segment has damage of which no member has a sound copy", "file", l.FileOf(seg.Start))
	}
	if p.fills && !exact && p.isFinal(c, seg) {
		filled, err := c.FillDamage(l, seg)
		if err != nil {
			return 0, false, err
		}
		for _, f := range filled {
			p.opts.Logger.Error("fillers replace records of which no member has a sound copy", "offset", f.At, "bytes", len(f.Bytes))
		}
		exact = seg.HasSum && c.Match(seg.Sum)
	}
	p.peerRepairs.writing.Lock()
	defer p.peerRepairs.writing.Unlock()
	kept, err := apply(c.Patches())
	for _, name := range kept {
		p.opts.Logger.Warn("damage in the log mended from other members; check this disk", "file", l.FileOf(seg.Start), "keptIn", name)
	}
	p.peerRepairs.count.Add(int64(len(kept)))
	return c.Next, exact && err == nil, cmp.Or(err, c.Unheard)
}

// scrub looks for damage in the background.
func (m *Member) scrub() {
	var store *peerrepair.Store
	s := peerrepair.Scrubber{File: layout.Scrub, Before: m.agreedBefore}
	s.Repair = func(l peerrepair.Log, seg peerrepair.Segment, span peerrepair.Span) (int64, error) {
		next, _, err := m.findCopies(m.current().Peers, seg.End).repair(l, seg, span, store.Apply)
		switch {
		case m.ctx.Err() != nil:
			return 0, rocketstore.ErrClosed
		case err == nil, !seg.HasSum && errors.Is(err, errUnheard): // nothing is known to be wrong
			return next, nil
		}
		return 0, fmt.Errorf("%s: %w", l.FileOf(seg.Start), err)
	}
	for rest, begins := scrubAfter*m.opts.ElectionTimeout, true; wait.For(m.ctx, rest); {
		store, rest = m.peerRepairs.store.Load(), time.Second
		end := m.current().End
		if _, stored := store.Segments.Bounds(); end == 0 || end > stored { // empty, or cut for a copy
			continue
		}
		if begins {
			if err := m.store.Load().Removals().Restore(); err != nil {
				m.opts.Logger.Warn("the catalog is not mended; the next pass tries again", "err", err)
			}
		}
		done, err := s.Step(store, end, scrubRate)
		if err != nil {
			m.opts.Logger.Warn("a segment is not checked or not mended; the next pass tries again", "err", err)
		}
		begins = done
		if done {
			rest = max(rest, scrubRest*m.opts.ElectionTimeout)
		}
	}
}
