package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/statesync"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Compacted topics outlive the log. So a member that has missed a part of the log, or has lost compaction files, copies those of
// another member. It repairs single records in place.

// verbCompaction requests the compaction logs. They follow the response, as compactor.Service.Share writes them.
const verbCompaction = "compaction"

func (m *Member) compaction() *compactor.Service { return m.store.Load().Compactor() }

// usesCompaction reports whether the group has ever had a compacted topic. The sizes stay after the last one is gone.
func (s *state) usesCompaction() bool { return !s.Compaction.Equal(compacted.Policy{}) }

// copyCompaction waits for another member's compaction logs, if this member needs them. It may replace the store.
func (m *Member) copyCompaction(target *state) error {
	if !m.peerRepairs.online || !m.compaction().Wants() {
		return nil
	}
	if start, _ := m.store.Load().Bounds(); !target.usesCompaction() && start <= target.Start {
		return m.compaction().Complete()
	}
	m.setCopying(target)
	return m.syncState(target, &wantedState{
		name: "compacted topics", verb: verbCompaction, file: compactor.WantedFile, adopt: m.receiveCompaction,
		waiting: "a sound copy of the compacted topics; if no member has one, remove " + compactor.WantedFile +
			" to go on with keys that may be missing or out of date",
		complete: func() error { return errors.Join(m.compaction().Complete(), m.compaction().Unstage()) }, // Unstage only cleans up
	})
}

// receiveCompaction puts another member's files in the place of the own ones.
func (m *Member) receiveCompaction(from io.Reader) error {
	if changes, err := m.compaction().Stage(from); err != nil || !changes {
		return err
	}
	m.peerRepairs.writing.Lock() // a later patch meets the closed store
	err := m.store.Load().Close(m.ctx)
	m.peerRepairs.writing.Unlock()
	if err = cmp.Or(err, context.Cause(m.ctx)); err != nil {
		return err
	}
	if err := m.withFiles(compactor.Install); err != nil {
		return err
	}
	m.opts.Logger.Info("compacted topics copied from another member")
	return m.openStore()
}

// checkShare refuses verbCompaction until this member knows every topic that was compacted when the caller's log began.
func (m *Member) checkShare(logStart int64) error {
	agreed := m.current()
	if start, end := m.store.Load().Bounds(); max(start, agreed.Start) < logStart || end < logStart || agreed.Index == 0 {
		return errors.New("this member has not caught up with its group")
	}
	if m.compaction().Broken() {
		return errors.New("this member has lost compaction files")
	}
	return nil
}

// offersCompaction reports whether a member would send its compaction logs.
func (m *Member) offersCompaction(s Status) bool {
	_, err := call(m.ctx, m.from, s.Addr, request{Verb: verbCompaction, ID: s.ID})
	return err == nil
}

// serveCompaction drops a receiver that stops reading.
func (m *Member) serveCompaction(conn net.Conn, req request) {
	w := (compareConn{conn, callTimeout})
	if req.Part != nil {
		_ = m.compaction().SharePart(m.ctx, w, *req.Part) // the receiver reports it
	} else if err := m.compaction().Share(m.ctx, w, req.LogStart); errors.Is(err, mappedfile.ErrCorrupt) {
		m.warnOnce(fmt.Errorf("this member cannot send its compaction logs: %w", err))
	}
}

// scrubCompaction looks for damage in the compaction logs, at the pace of scrub.
func (m *Member) scrubCompaction() {
	var at compactor.Part
	for rest := scrubAfter * m.opts.ElectionTimeout; wait.For(m.ctx, rest); {
		var err error
		if at, err = m.compaction().Check(at, scrubRate); err != nil && !errors.Is(err, mappedfile.ErrClosed) {
			m.opts.Logger.Warn("a compaction log is not checked; the next pass tries again", "err", err)
		}
		rest = time.Second
		if at == (compactor.Part{}) {
			rest = max(rest, scrubRest*m.opts.ElectionTimeout)
		}
	}
}

func (m *Member) signalDamage() { wait.Signal(m.peerRepairs.damaged) }

// repairCompaction asks the other members for the damaged records of the compaction logs.
func (m *Member) repairCompaction() {
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.peerRepairs.damaged:
		}
		service, pause := m.compaction(), m.tick()
		for _, part := range service.Damaged() {
			if !m.repairPart(service, part) {
				pause = m.opts.ElectionTimeout
			}
			m.signalDamage() // more may be left
		}
		wait.For(m.ctx, pause)
	}
}

// repairPart asks each member once, and reports whether the part is sound again.
func (m *Member) repairPart(service *compactor.Service, part compactor.Part) bool {
	p := m.findCopies(m.current().Peers, m.current().Start)
	repair := service.Repair(part)
	fetch := statesync.Fetch{Name: "damaged records", Wanted: repair.Wants, Adopt: repair.Receive, Failed: func(err error) { p.unheard = err }}
	fetch.Sources = func() (list []statesync.Source) {
		for _, s := range p.sources {
			list = append(list, m.source(&s, request{Verb: verbCompaction, LogStart: m.current().Start, Part: &part}))
		}
		return list
	}
	err := fetch.Run(m.ctx)
	if err = cmp.Or(err, p.unheard); err != nil && repair.Wants() {
		m.warnOnce(fmt.Errorf("mend compacted queue %s: %w", part.Name, err))
	}
	repair.Finish(err == nil)
	if repair.Repaired > 0 {
		m.opts.Logger.Warn("damage in a compaction log mended from other members; check this disk", "queue", part.Name, "messages", repair.Repaired)
		m.peerRepairs.count.Add(int64(repair.Repaired))
	}
	return !repair.Wants()
}

// mayExpire reports whether compaction allows the deletion of segments. Wanted files must reach up to the log. And a store that was
// opened again may lack queues until it is restored, so a removal could expire without effect.
func (m *Member) mayExpire(machine *assembly.Store) bool {
	if machine.Compactor().Wants() {
		return false
	}
	return m.restored.Load() == machine || len(m.current().Compaction.Topics) == 0
}

// restoreQueues passes a state to the store. A copied log may start after the state, whose queue offsets are then too low.
func (f fsm) restoreQueues(s *state) error {
	if err := f.dropDeletedQueues(s); err != nil {
		return err
	}
	if err := f.store.Load().Restore(f.ctx, s.forStore()); err != nil {
		return err
	}
	if start, _ := f.store.Load().Bounds(); s.End < start {
		f.restored.Store(nil)
		return nil
	}
	f.restored.Store(f.store.Load())
	return f.compaction().Anchor(f.ctx)
}

// catchUpQueues repeats restoreQueues once the entries have reached the log.
func (f fsm) catchUpQueues() error {
	if f.restored.Load() != nil {
		return nil
	}
	if start, _ := f.store.Load().Bounds(); f.state.End < start {
		return nil
	}
	return f.restoreQueues(f.state)
}
