package consensus

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// snapshotEvery is the longest time between two snapshots of a changing state, in election timeouts.
const snapshotEvery = 20

// takeSnapshots keeps raft's log short: two to four of its files, or less when little is written.
func (m *Member) takeSnapshots() {
	for last := time.Now(); wait.For(m.ctx, m.tick()); {
		if m.appliedBytes.Load() < m.identity.Layout.raftSegmentSize() && time.Since(last) < snapshotEvery*m.opts.ElectionTimeout {
			continue
		}
		last = time.Now()
		if err := m.compact(); err != nil && m.ctx.Err() == nil {
			m.opts.Logger.Warn("raft's log not shortened; will retry", "err", err)
		}
	}
}

// compact takes a snapshot, and deletes the entries before the previous one unless another member still needs them.
func (m *Member) compact() error {
	m.appliedBytes.Store(0)
	previous, err := m.files.Snapshots.Last()
	if err == nil && m.current().Index > previous.Index {
		err = m.raft.Load().Snapshot().Error()
	}
	keep := previous.Index
	if t := m.term.Load(); t != nil && !m.Status().Short {
		for _, s := range t.lastReports() {
			if s.Applied > 0 && s.DiskWait < time.Minute { // a dead disk must not fill the leader's
				keep = min(keep, s.Applied)
			}
		}
	}
	if err != nil || keep == 0 {
		return err
	}
	return m.files.DeleteRange(0, keep-1)
}

// updateFiles writes the agreed tables and carries out the agreed deletions. Both are too slow for the path of a put.
// It also stops a member that cannot write its queues, which as the leader would refuse puts for the whole group.
func (m *Member) updateFiles() {
	for wait.For(m.ctx, m.pollEvery()) {
		machine, agreed := m.store.Load(), m.current().Start
		start, end := machine.Bounds()
		err := machine.WaitDispatched(m.ctx, end)
		if err == nil && start < agreed && m.mayExpire(machine) {
			if err = machine.ExpireAgreed(m.ctx, agreed); errors.Is(err, rocketstore.ErrNotMended) { // a copy waits for a silent member
				m.warnOnce(err)
				err = nil
			}
		}
		if err == nil {
			err = m.files.CheckPresent()
		}
		if err == nil {
			err = errors.Join(m.files.SyncWitness(), m.writeTables()) // neither needs the other
		}
		if err != nil && !errors.Is(err, rocketstore.ErrClosed) { // cutStore closes the store
			m.fail(err)
		}
	}
}

// watchRemoval asks the other members whether this one is still listed, as long as no leader calls it. Raft tells a
// removed member nothing.
func (m *Member) watchRemoval() {
	for wait.For(m.ctx, m.opts.ElectionTimeout) {
		own := m.current()
		if leader, _ := m.raft.Load().LeaderWithID(); leader != "" || own.Index == 0 { // at 0 it has yet to join
			m.removed.Store(false)
			continue
		}
		for _, s := range m.survey(m.ctx, slices.Concat(own.Peers, m.opts.Peers)) {
			if s.Group != m.identity.Group || s.Leader == "" || s.Applied < own.Index || !s.Role.takesEntries() {
				continue
			}
			if !slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Addr == m.opts.Self }) && !m.removed.Swap(true) {
				m.opts.Logger.Warn("this member was removed from its group: stop it, or admit it with `storectl members add`", "leader", s.Leader)
			}
		}
	}
}
