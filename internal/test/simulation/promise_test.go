package simulation

import (
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// promise follows the promise of MaxDisk: no put is refused while nothing holds a segment, and what must stay takes at most a third
// of the limit. The model knows that only between two steps, so it judges a refusal after its step.
type promise struct {
	steps   int   // after which its conditions have held, in a row
	seenTo  int64 // the end of the log after the last step
	refusal error // by a limit, in this step
}

// checkPromise follows each step. A verdict of retention may be a moment old, so the conditions must have held for the step before too.
func (w *world) checkPromise() {
	p := &w.promise
	p.steps++
	if !w.owesRoom() {
		p.steps = 0
	}
	if p.refusal != nil && p.steps > 2 {
		fail("MaxDisk refuses puts, although only %d bytes are pending: %v; %v", w.liveBytes(), p.refusal, w.usage())
	}
	p.seenTo, p.refusal = w.model.end, nil
}

// owesRoom reports whether the conditions of the promise hold, and nothing new since the last step may have broken them meanwhile.
func (w *world) owesRoom() bool {
	rules, m := &w.opts.Retention, w.model
	if !w.optionsPromiseRoom() || !w.unharmed() || w.disk.space().inLife > plenty || m.skipped {
		return false
	}
	held := len(m.openTransactions())+len(m.waitingDelays()) > 0
	m.eachJob(func(j *job) { // docs/limits.md names the jobs that have no room for the properties of a copy
		const growth = 256
		isFull := len(j.Properties)+growth > math.MaxInt16 || int64(j.Size)+growth > w.shape.SegmentSize
		held = held || isFull && j.PhysicalOffset >= m.start
	})
	passing := int64(0) // bytes that may have been pending during the step
	for _, r := range m.log {
		isNew := r.PhysicalOffset >= w.promise.seenTo
		switch {
		case isTimer(r) && isNew:
			passing += int64(r.Size)
		case isTimer(r):
		case waits(r):
			held = held || isNew || r.PhysicalOffset >= m.start && !m.wasFinished(r)
		}
	}
	usage := w.usage()
	files := usage[layout.Queues] + usage[layout.Compaction] + usage[layout.Config] + usage[layout.LostAndFound]
	return !held && 3*(w.liveBytes()+passing+files) <= rules.MaxDisk
}

// optionsPromiseRoom reports whether the open store has options under which the promise holds. One step may open it with several.
func (w *world) optionsPromiseRoom() bool {
	rules := &w.opts.Retention
	if rules.MaxDisk == 0 || w.store == nil || w.opts.HoldDelayed {
		return false
	}
	hasBackPressure := rules.RefuseWhenFull && (rules.MaxBytes > 0 || w.hasGroups())
	return !hasBackPressure
}

// hasGroups reports whether a consumer group has an offset.
func (w *world) hasGroups() bool {
	return slices.ContainsFunc(w.store.ConsumerOffsets(), func(o rocketstore.ConsumerProgress) bool {
		return !names.StoreGroup(o.Group) && !strings.HasPrefix(o.Topic, names.RevivePrefix)
	})
}

// liveBytes returns the part of the log that retention must move. A record counts with its share of a segment, since it cannot span two.
func (w *world) liveBytes() (n int64) {
	const besideJob = 600 // its check point, and the heads of their batches
	m, segment := w.model, w.shape.SegmentSize
	add := func(size int64) { n += segment / max(1, segment/size) }
	for _, t := range m.waitingTimers() {
		add(int64(t.newest().Size))
	}
	for _, c := range m.crews {
		if c.jobs == nil {
			continue
		}
		for _, j := range m.jobsOf(c) {
			mayBeOpen := !j.finished() || j.erratic()
			if mayBeOpen && (j.touched() || c.hasOrder()) {
				add(int64(j.Size) + besideJob)
			}
		}
	}
	return n
}
