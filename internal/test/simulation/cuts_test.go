package simulation

import (
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

func (w *world) canTruncate() bool {
	return w.opts.HoldDelayed && w.opts.Checks.Checker == nil && w.group == nil
}

// truncate cuts the log of the running store, as a replica does. It must lose nothing, or refuse.
func (w *world) truncate() {
	if !w.canTruncate() {
		return
	}
	if w.oneIn(2) {
		pick(w, w.commitBatch, w.commitBatch, w.setValues, w.trimAny, w.deleteAny)()
	}
	w.sync()
	w.sleep(2 * time.Second) // retention ends its run
	m := w.model
	live := m.live()
	if len(live) < 2 || !w.healthy() {
		return
	}
	r := live[len(live)-1-w.rng.IntN(min(len(live)-1, pick(w, 2, 10, 100)))]
	w.say("at %d", r.PhysicalOffset)
	at := r.PhysicalOffset
	if part := m.partBefore(r); len(part) > 0 {
		if len(part) > 1 {
			if w.store.Truncate(w.ctx, at) == nil {
				fail("Truncate at %d leaves a part of a batch", at)
			}
			r = part[1]
		}
		at = part[0].PhysicalOffset
	}
	defer w.holdRecords()()
	if w.oneIn(3) {
		w.armCut()
	}
	uncut, began := maps.Clone(m.offsets), w.now()
	w.offsite.emptied = w.offsite.emptied || at == 0
	before, err := (*assembly.Store)(w.store).Truncations(), w.store.Truncate(w.ctx, r.PhysicalOffset)
	if errors.Is(err, mappedfile.ErrOutOfRange) || m.mayRefuseCut(at, err) {
		w.say("refused: %v", err) // or retention came first
		return
	}
	m.undo(at, nil)
	if !w.ok("Truncate", err) {
		m.keyed.unsure = m.keyed.unsure || m.undeletes(at)
		m.interruptCut(at, uncut)
		m.undoAcks(at)
		w.abandon()
		w.store = nil // the log may end anywhere from the offset on
		return
	}
	w.catchUp()
	m.keyed.on = m.keyed.on || m.undeletes(at)
	m.cut(at)
	m.offsets.lower(w.store)
	m.offsets.loaded(w.store)
	m.checkBatchOffsets(w.store)
	if _, end := w.store.Bounds(); end > at && !w.hasOwnWritesAt(at, began) || (*assembly.Store)(w.store).Truncations() != before+1 {
		fail("after Truncate at %d the log ends at %d", at, end)
	}
	if w.oneIn(2) {
		w.observe() // Truncate may have waited for retention
		w.readWhole(w.store, m)
		w.checkIDs(w.store, m)
		w.checkTimerStats(w.store, m)
	}
}

// undoAcks records that a failed Truncate may have set the groups back, although the log still has its records from an offset on.
func (m *model) undoAcks(at int64) {
	m.eachJob(func(j *job) {
		if j.acked > fact(at) && j.acked != fact(j.changedAt) { // a reset holds until the log loses it
			j.acked, j.current, j.mayBeAcked, j.wentBack = 0, 0, true, true
		}
	})
}

// armCut aims a fault at the calls with which Truncate changes files.
func (w *world) armCut() {
	f := pick(w, fault{err: syscall.EIO, ops: writesAndSyncs}, fault{err: syscall.ENOSPC, ops: grows, times: 3})
	f.folder, f.skip, f.death = pick(w, "", "config", "commitlog"), w.rng.IntN(pick(w, 3, 10, 30)), pick(w, alive, killed, powerCut)
	w.say("after %d calls %v in %q", f.skip, f.ops, f.folder)
	w.disk.locked(func() { w.disk.fault = &f })
}

// mayRefuseCut reports whether err is a refusal with a reason: something has expired, and the cut takes more than new messages.
func (m *model) mayRefuseCut(at int64, err error) bool {
	if errors.Is(err, compactor.ErrTableOwned) {
		return m.undeletes(at)
	}
	return err != nil && strings.Contains(err.Error(), "the cut would lose") && (m.skipped || m.start > 0) && slices.ContainsFunc(m.log, func(r *record) bool {
		return r.PhysicalOffset >= at && (m.sent[r.Flag] == nil || m.sent[r.Flag].kind != plain || string(r.Topic) == keyedTopic || !isFirstDelivery(r))
	})
}

// isFirstDelivery reports whether a record looks like no copy of another.
func isFirstDelivery(r *record) bool {
	return !isJobCopy(r) && !strings.Contains(string(r.Properties), "REAL_TOPIC")
}

// undeletes reports whether a cut takes back the deletion of the compacted topic.
func (m *model) undeletes(at int64) bool {
	i := slices.IndexFunc(m.removals, func(e entry) bool { return e.At >= at && e.Kind == catalog.DeleteTopic && e.Name == keyedTopic })
	return i >= 0 && m.removals[i].Value != ""
}

// repairCut cuts the closed store at its damage, and returns what the plan has given up.
func (w *world) repairCut() (gone []string) {
	w.repair("cut", func(fix *repair.Repair) (*repair.Journal, error) {
		j, err := fix.Cut(w.ctx, -1)
		if j != nil {
			gone = j.Gone
		}
		return j, err
	})
	return gone
}

// recoveryCut is repairCut by the next opening.
func (w *world) recoveryCut() (gone []string) {
	w.readAllNextTime(recovery.CutAndKeep)
	o := w.shape
	o.FS, o.Recovery.OnDamage = &disk{power: w.disk.power, boot: w.disk.boot}, recovery.CutAndKeep
	d, _, err := rocketstore.Plan(w.ctx, "", &o)
	check(err)
	for _, warning := range d.Warnings {
		if warning.Kind == kinds.Gone {
			gone = append(gone, warning.Text)
		}
	}
	return gone
}

// cutAtDamage cuts the closed store at a damaged record. Only the content of that record, and what the plan names, may be lost.
func (w *world) cutAtDamage(damaged *record, way func() (gone []string)) {
	m, at, gone := w.model, damaged.PhysicalOffset, way()
	w.say("gone: %q", gone)
	if part := m.partBefore(damaged); len(part) > 0 {
		at = part[0].PhysicalOffset
	}
	if catalog.Is(damaged) {
		m.keyed.unsure = m.keyed.unsure || m.undeletes(at)
		m.undoRemovals(at, math.MaxInt64, false)
		m.loseEntries(damaged)
	}
	if isTimer(damaged) && isJobRecord(damaged) && len(m.partBefore(damaged)) > 1 {
		m.repeatJobs() // without its acknowledgement, a renewed check point looks like the first one
	}
	if m.aloneShowsLoss(damaged, at) {
		gone = append(gone, "delayed messages, transactions or timers") // the plan could not know
	}
	m.undo(at, gone)
	if batchlog.IsTrailer(damaged) { // only the trailer knew the offsets before its batch
		m.doubtOffsets(damaged)
		m.allowSetBack(at)
		if isJobRecord(damaged) && m.start > 0 && says(gone, "unreadable batches") { // without an earlier batch, its group begins again
			m.repeatJobs()
		}
	}
	if says(gone, "compacted") {
		m.keyed.giveUpBefore(at)
		m.loseOriginals(at, math.MaxInt64)
	}
	m.keyed.copyAgain(0, 1) // the copies of messages that were skipped earlier may go too
	m.keyed.on = m.keyed.on || m.undeletes(at)
	m.cut(at)
}

// aloneShowsLoss reports whether only the content of a record may show that a cut loses something.
func (m *model) aloneShowsLoss(r *record, at int64) bool {
	s := m.sent[m.numberOf(r)]
	return s != nil && m.isGone(s, at) || isDoneList(r)
}

func says(gone []string, word string) bool {
	return slices.ContainsFunc(gone, func(text string) bool { return strings.Contains(text, word) })
}

// isGone reports whether the last record in which a message waits before a cut has expired.
func (m *model) isGone(s *sent, at int64) bool {
	for _, r := range slices.Backward(m.log) {
		if r.Flag == s.Flag && r.PhysicalOffset < at {
			return waits(r) && !m.has(r)
		}
	}
	return false
}

// undo prepares the model for a cut. It excuses a message only if the plan has named the loss of its kind.
func (m *model) undo(at int64, gone []string) {
	m.undoJobs(at)
	m.strays.excuse()
	if !says(gone, "compacted") {
		m.undoUpdates(at)
	}
	for _, s := range m.sent {
		word := map[kind]string{delayed: "delayed", prepared: "transactions", timed: "timers"}[s.kind]
		timer := m.timerOf(s)
		recalled := timer != nil && timer.end != nil && isTimer(timer.end)
		harmless := recalled || s.ended && (s.kind == timed || !commits(s.Flag)) // its producer has asked that it does not arrive
		s.excused = s.excused || word != "" && (harmless || says(gone, word)) && m.isGone(s, at)
	}
	for _, r := range m.log[:len(m.log)-len(m.live())] { // the user has deleted its topic, and retention has taken it since
		if s := m.sent[r.Flag]; waits(r) && s != nil && m.hides(r) && m.isGone(s, at) {
			s.excused = true
		}
	}
	for _, b := range m.batches {
		if b.records[0].PhysicalOffset < at && at <= b.last().PhysicalOffset { // a skip has broken it
			m.loseTimerEnd(b.last())
		}
	}
	m.keptEnd, m.durableEnd = min(m.keptEnd, at), min(m.durableEnd, at)
	m.troubles++
	m.offsets.undo(m.log, at)
	for _, r := range m.lost {
		m.doubtOffsets(r)
		if batchlog.IsTrailer(r) {
			m.allowSetBack(at)
		}
	}
}

// hasOwnWritesAt reports whether the log has only trims and runs of schedules from a physical offset on, written since a time.
// The store may write them right after a cut.
func (w *world) hasOwnWritesAt(physical, since int64) bool {
	w.settle()
	trims := w.opts.Retention.TopicAge != nil || w.opts.Retention.Topic != nil
	repeats := slices.ContainsFunc(w.model.crews, func(c *crew) bool { return c.run != nil })
	isRun := func(r *record) bool {
		s := w.model.sent[r.Flag]
		return s != nil && s.naming != nil && s.naming.schedule != nil
	}
	return (trims || repeats) && !slices.ContainsFunc(w.model.live(), func(r *record) bool {
		isOwn := catalog.Is(r) || batchlog.IsHead(r) || isRun(r)
		return r.PhysicalOffset >= physical && (r.StoreTimestamp < since || !isOwn)
	})
}
