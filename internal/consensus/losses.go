package consensus

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// An open store cannot take whole files. So a member that has lost some gives up the lead, stops applying entries, and
// replaces its store. It does so only if another member has the files.

// watchLosses asks for replaceLost when that is due. It also keeps the member from leading meanwhile.
func (m *Member) watchLosses() {
	for wait.For(m.ctx, m.opts.ElectionTimeout) {
		if !m.peerRepairs.reopens.Load() && m.hasLoss() {
			m.peerRepairs.reopens.Store(true)
		}
		if m.peerRepairs.reopens.Load() {
			m.passLead()
		}
	}
}

// passLead hands the lead over, if the member has it. The caller tries again after a failure.
func (m *Member) passLead() {
	if t := m.term.Load(); t != nil {
		_ = t.transferByReports("")
	} else if r := m.raft.Load(); r.State() == raft.Leader {
		_ = r.LeadershipTransfer().Error()
	}
}

// hasLoss reports whether the member lacks files that another one can send.
func (m *Member) hasLoss() bool {
	if m.current().Index == 0 || !m.Status().Role.takesEntries() {
		return false
	}
	if m.compaction().Broken() && slices.ContainsFunc(m.sources(new(m.current()), 0), m.offersCompaction) {
		return true
	}
	gone, deleted := m.deletedSegment()
	start, before := m.segmentBeforeLog()
	if !deleted && !before {
		return false
	}
	p := m.findCopies(m.current().Peers, 0)
	if !p.canSpare() {
		return false
	} else if deleted {
		return p.hasSegment(gone)
	}
	leader, ok := m.leaderAmong(p.sources) // an entry that this member has yet to apply may delete the segment
	if !ok || !wait.For(m.ctx, m.patience()/3) || m.current().Index < leader.Applied {
		return false
	}
	return m.current().Start <= start && p.hasSegment(start)
}

// canSpare reports whether the group serves while this member builds its queues again, or whether no better time will come.
func (p *copies) canSpare() bool {
	working, all := 0, len(p.servers())
	for _, s := range p.sources {
		if s.Voter && s.canVote() {
			working++
		}
	}
	return 2*working > all || working == all-1
}

// deletedSegment returns the start of a segment whose file has vanished from the open store.
func (m *Member) deletedSegment() (int64, bool) {
	if store := m.peerRepairs.store.Load(); store != nil {
		if start := store.Missing.Load(); start != nil {
			return *start, *start >= m.current().Start
		}
	}
	return 0, false
}

// segmentBeforeLog returns the start of the segment before the store's first one, and reports whether the state has it.
func (m *Member) segmentBeforeLog() (int64, bool) {
	start, _ := m.store.Load().Bounds()
	return start - m.identity.Layout.SegmentSize, start > m.current().Start
}

// yieldForSegment reports whether an elected member must not begin its term, because it may still get its oldest segments.
func (m *Member) yieldForSegment() bool {
	if _, lost := m.segmentBeforeLog(); lost && m.raft.Load().Barrier(0).Error() != nil {
		return true
	}
	start, lost := m.segmentBeforeLog()
	if !lost {
		return false
	}
	p := m.findCopies(m.current().Peers, 0)
	if p.hasSegment(start) {
		m.peerRepairs.reopens.Store(true)
	} else if p.unheard == nil {
		return false // beginTerm reports it
	} else {
		m.warnOnce(fmt.Errorf("commitlog/%s is missing: %w", mappedfile.SegmentName(start), errUnheard))
		wait.For(m.ctx, m.opts.ElectionTimeout)
	}
	m.passLead()
	return true
}

// replaceLost fetches the files that the member has lost. No term runs meanwhile.
func (m *Member) replaceLost() (err error) {
	m.applying.Lock()
	defer m.applying.Unlock()
	defer m.peerRepairs.reopens.Store(false)
	m.setCopying(m.state)
	if m.compaction().Broken() {
		m.opts.Logger.Error("compaction files are missing or damaged; they come from another member")
		m.peerRepairs.count.Add(1)
		err = m.compaction().Want()
	}
	_, deleted := m.deletedSegment()
	_, before := m.segmentBeforeLog()
	lostSegments := before || deleted
	if err == nil && lostSegments {
		err = m.replaceSegments()
	}
	if err == nil {
		err = fsm{m}.catchUp(m.state)
	}
	if err != nil {
		m.fail(err) // before the next entry
	}
	return err
}

// replaceSegments fetches the missing segments, the newest first, so that a failure adds no gap.
func (m *Member) replaceSegments() error {
	m.setWaiting("copies of the segments that it has lost")
	err := m.withClosedLog(func(l peerrepair.Log) error {
		for at := l.StartOf(m.state.End - 1); at >= l.StartOf(m.state.Start); at -= l.SegmentSize {
			if !isMissing(l, at) {
				continue
			}
			if err := m.fetchSegment(l, m.state.segment(l, at), at, m.state.Peers); err != nil {
				return err
			}
			m.recordFetched(l, at)
		}
		return nil
	})
	if err != nil && !errors.Is(err, errNotFetched) {
		return err
	}
	if err := m.openStore(); err != nil {
		return err
	}
	return m.cutAtExpiredGap()
}

// cutAtExpiredGap ends the log before missing segments that the others have deleted too. The member then starts again with a
// copy of their log. Any other gap is an error.
func (m *Member) cutAtExpiredGap() error {
	if gaps := m.store.Load().Report().Gaps; len(gaps) > 0 {
		p := m.findCopies(m.opts.Peers, 0)
		keeps := func(s Status) bool { return s.LogStart <= gaps[0].From }
		noSourceKeeps := len(p.sources) > 0 && !slices.ContainsFunc(p.sources, keeps)
		if p.expired(gaps[0].From) || noSourceKeeps {
			return m.cutStore(gaps[0].From)
		}
	}
	return checkNoGaps(m.store.Load(), "no member has sent them: restore that file, or start a member that has it. If none has, "+gapAdvice)
}
