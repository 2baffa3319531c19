package simulation

import (
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Under SyncGroup, no caller and no reader may learn of a record that a power cut can still take, unless the caller has asked for that.
//
// A sync takes no time here, so few power cuts fall between an append and its sync. Therefore the simulation asks the store how far it
// has synced, at the very moment at which somebody learns of a record. That answer must cover the record, and each later power cut
// must keep it.

// shownUnit is a unit that the store has announced to readers.
type shownUnit struct {
	place
	durable int64 // how far the log was synced then; -1 if the store has promised nothing
}

// durableEndOf returns the physical offset up to which a store says that its log is synced.
func durableEndOf(s *rocketstore.Store) int64 {
	_, end := s.Bounds()
	unsynced, _ := (*assembly.Store)(s).Backlog()
	return end - unsynced
}

// announce is Options.Queued.
func (w *world) announce(u rocketstore.QueuedUnit) {
	shown := shownUnit{place{queue{string(u.Topic), u.QueueID}, u.QueueOffset}, -1}
	if s := w.syncing.Load(); s != nil {
		shown.durable = durableEndOf(s)
	}
	w.later(func() { w.model.shown = append(w.model.shown, shown) })
}

// checkShown checks the units that readers have seen since the last call.
func (m *model) checkShown() {
	for _, u := range m.shown {
		for _, r := range slices.Backward(m.log) { // a queue that was dropped gives its offsets again
			if r.QueueOffset == u.offset && r.SysFlag.Queued() && queueOf(r) == u.queue {
				m.checkShownRecord(r, u.durable)
				break
			}
		}
	}
	m.shown = nil
}

func (m *model) checkShownRecord(r *record, durable int64) {
	if durable < 0 || m.mayBeLoose(r) {
		return
	}
	if endOf(r) > durable {
		fail("readers see #%d in %s at %d, but the log is synced only up to %d", r.Flag, r.Topic, r.PhysicalOffset, durable)
	}
	m.synced(endOf(r))
}

// mayBeLoose reports whether a record may be the one of a put that has asked not to wait. Deliveries, commits and copies never are.
func (m *model) mayBeLoose(r *record) bool {
	if batchlog.IsHead(r) { // the other records of its batch tell
		return true
	}
	s := m.sent[r.Flag]
	if s == nil || s.waited || isJobCopy(r) {
		return false
	}
	return s.kind == plain || names.ReadByStore(string(r.Topic)) || isTimer(r)
}

// recording wraps a call that writes a record if it succeeds. Nothing else may be writing when it begins.
func (w *world) recording(what string, call func() error) error {
	_, before := w.store.Bounds()
	err := call()
	if err != nil || w.opts.Sync != rocketstore.SyncGroup {
		return err
	}
	durable := durableEndOf(w.store)
	if durable <= before {
		fail(what+" returns before its record is synced: it begins at %d or later, and the log is synced up to %d", before, durable)
	}
	w.model.synced(durable)
	return nil
}

// secureAcks follows Sync or Checkpoint. No job that was acknowledged before may come again.
func (w *world) secureAcks() {
	durable := durableEndOf(w.store)
	w.model.synced(durable)
	w.model.eachJob(func(j *job) {
		if j.ackedUnharmed {
			j.acked = min(j.acked, fact(durable))
		}
	})
}

// endLikePut returns the physical offset up to which the log is as durable as a put now.
func (w *world) endLikePut() int64 {
	if w.opts.Sync != rocketstore.SyncGroup {
		_, end := w.store.Bounds()
		return end
	}
	durable := durableEndOf(w.store)
	w.model.synced(durable)
	return durable
}
