package jobs

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// edit is one atomic change of a group. Its methods need group.mu.
type edit struct {
	g                      *group
	draft                  *batches.Draft
	jobs                   []*job // busy until the edit ends
	marks                  []pops.Mark
	revives                []reviveRecord
	bytes                  int         // of the copies
	records, retries, dead bool        // what it adds; see Listing
	use                    reserve.Use // of the reserve, if it is more than reserve.Completing
	issued                 int64       // ms: the time of a new receipt, which its check point needs too
	effects                []func()    // change the memory once the edit is stored
}

type reviveRecord struct {
	*pops.Point
	revive.Record
}

// An edit of the service ends at these limits, so that it fits into a batch.
const (
	maxEditJobs  = 256
	maxEditBytes = 1 << 20
)

// newEdit starts an edit, which the caller must commit.
func (g *group) newEdit() *edit { return g.editIn(g.batches.NewDraft()) }

// editIn starts an edit as a part of a draft. The caller must seal and end it.
func (g *group) editIn(d *batches.Draft) *edit {
	g.writes++
	return &edit{g: g, draft: d}
}

func (e *edit) full() bool { return len(e.jobs) >= maxEditJobs || e.bytes >= maxEditBytes }

func (e *edit) claim(j *job, effect func()) {
	j.busy = true
	e.jobs = append(e.jobs, j)
	e.then(effect)
}

func (e *edit) then(effect func()) { e.effects = append(e.effects, effect) }

// finish ends a job for good.
func (e *edit) finish(j *job) {
	e.leave(j)
	e.claim(j, func() { e.g.remove(j) })
}

// leave makes sure that the job's present record does not come again.
func (e *edit) leave(j *job) {
	e.use = max(e.use, service.ReserveUse(e.g.store, j.physical))
	if e.g.ordered() && j.gq.From != pops.FromTopic { // the jobs in the oldest segment wait for this one
		e.use = reserve.Freeing
	}
	e.ackPoints(j)
	if gq, at := j.gq, j.offset; gq.IsRead() && at >= gq.saved && j.physical >= 0 {
		e.markDone(gq, at)
	}
}

func (e *edit) markDone(gq *groupQueue, at int64) {
	e.marks = append(e.marks, pops.Mark{Kind: pops.MarkDone, Queue: gq.QueueKey, Offset: at})
	e.then(func() { gq.done[at] = true })
}

func (e *edit) ackPoints(j *job) {
	for _, p := range j.points {
		if n := len(e.revives); n == 0 || e.revives[n-1].Point != p {
			e.addRevive(p, revive.Record{})
		}
		r := &e.revives[len(e.revives)-1]
		r.Offsets = append(r.Offsets, j.offset)
	}
}

func (e *edit) addRevive(p *pops.Point, r revive.Record) {
	r.Pop, r.Invisible, r.Broker = p.Pop, p.Invisible, p.Broker
	e.revives = append(e.revives, reviveRecord{p, r})
}

// record stores a job's attempts and a deadline.
func (e *edit) record(j *job, deadline int64) {
	var points []*pops.Point
	if e.g.staysInPlace(j) {
		e.marks = j.appendHeld(e.marks, deadline)
		e.records = true
	} else {
		points = []*pops.Point{e.addPoint(j, deadline)}
		e.ackPoints(j)
	}
	e.claim(j, func() {
		j.points, j.marked, j.recorded = points, points == nil, true
		e.g.schedule(j, deadline)
	})
}

// recordAs is record with other values for two fields. The job gets them once the edit is stored.
func (e *edit) recordAs(j *job, tries int32, failed bool, deadline int64) {
	swap := func() { j.tries, tries, j.failed, failed = tries, j.tries, failed, j.failed }
	swap()
	e.record(j, deadline)
	swap()
	e.then(swap)
}

// addPoint enters a job into the edit's last check point if it fits there, or else into a new one.
func (e *edit) addPoint(j *job, deadline int64) *pops.Point {
	gq := j.gq
	pop := revive.Pop{Topic: gq.topic, Group: e.g.Name, QueueID: gq.ID, StartOffset: j.offset, Time: max(j.since, gq.minPop, e.issued)}
	for _, old := range j.points {
		pop.Time = max(pop.Time, old.Time+1)
	}
	if n := len(e.revives); n > 0 {
		r, p := &e.revives[n-1].Record, e.revives[n-1].Point
		samePop := r.CheckPoint && r.Topic == gq.topic && r.QueueID == gq.ID && r.Time == pop.Time
		sameAttempt := r.Time+r.Invisible == deadline && r.Failed == j.failed && r.Tries == j.tries
		distance := j.offset - r.StartOffset
		fits := len(r.Offsets) < revive.MaxOffsets && distance > 0 && distance <= math.MaxInt32
		if samePop && sameAttempt && fits {
			r.Offsets = append(r.Offsets, j.offset)
			return p
		}
	}
	n := e.g.namesFor(j)
	// Queue 0 is the only revive queue that every broker reads.
	p := &pops.Point{Pop: pop, Invisible: deadline - pop.Time, Broker: n.broker, Place: names.Queue{Topic: n.reviveTopic}}
	e.g.newest.Store(p)
	gq.maxPop = max(gq.maxPop, pop.Time)
	e.records = true
	e.addRevive(p, revive.Record{CheckPoint: true, Offsets: []int64{j.offset}, Tries: j.tries, Failed: j.failed})
	return p
}

// namesFor returns the names for a new check point. A closed group only replaces check points.
func (g *group) namesFor(j *job) pointNames {
	if g.queue != nil {
		return g.queue.names
	}
	return pointNames{j.points[0].Place.Topic, j.points[0].Broker}
}

// countAttempt stores a job's attempts. After a crash the job returns at once, unless it has a check point.
func (e *edit) countAttempt(j *job) {
	if len(j.points) > 0 {
		e.record(j, j.deadline)
		return
	}
	e.marks = j.appendHeld(e.marks, 0)
	e.claim(j, func() { j.marked = true })
}

// setOffset moves the group's offset in a queue, and adds the mark that says so.
func (e *edit) setOffset(gq *groupQueue, kind pops.MarkKind, offset int64) {
	e.marks = append(e.marks, pops.Mark{Kind: kind, Queue: gq.QueueKey, Offset: offset})
	e.addOffset(gq, offset)
}

// addOffset is setOffset for an edit that has the mark already.
func (e *edit) addOffset(gq *groupQueue, offset int64) {
	if gq.From != pops.FromTopic { // a retry copy keeps its segment until the offset has passed it
		q := e.g.store.Reader().Queue(gq.topic, gq.ID)
		first, _ := e.g.store.Visible(q)
		if u, err := unitAt(q, max(first, gq.saved)); err == nil && offset > max(first, gq.saved) {
			e.use = max(e.use, service.ReserveUse(e.g.store, u.PhysicalOffset))
		}
	}
	e.draft.Offsets = append(e.draft.Offsets, batchlog.Offset{Topic: gq.topic, Group: e.g.Name, QueueID: gq.ID, Offset: offset})
	e.then(func() {
		gq.saved = offset
		gq.dropDoneBefore(offset)
	})
}

// addFirstOffset gives a new group an offset with its first recorded job. After a crash it would otherwise count as forgotten, and
// retention would take its retries.
func (e *edit) addFirstOffset() {
	if g := e.g; g.queue != nil && len(e.jobs) > 0 {
		if gq := e.jobs[0].gq; gq.saved < 0 && gq.IsRead() && e.jobs[0].physical >= 0 && !g.hasOffsets() {
			e.setOffset(gq, pops.MarkPassed, 0)
		}
	}
}

// seal adds the revive records and the marks to the draft.
func (e *edit) seal() error {
	for i := range e.revives {
		if err := e.addTimer(&e.revives[i].Record, e.revives[i].Place); err != nil {
			return err
		}
	}
	for marks := range slices.Chunk(e.marks, pops.MarksPerRecord) {
		if err := e.draft.Add(&message.Message{Topic: names.JobsTopic, Body: pops.AppendMarks(nil, e.g.Key, marks)}, true); err != nil {
			return err
		}
	}
	return nil
}

// addTimer adds a revive record. Even one that is due goes through the timer, so that no acknowledgement overtakes its
// check point.
func (e *edit) addTimer(r *revive.Record, to names.Queue) error {
	encoder, pairs := e.g.store.Encoder(), pops.TimerProperties(r, to)
	properties, err := encoder.WithProperties("", pairs[:]...)
	if err != nil {
		return err
	}
	m := message.Message{Topic: names.TimerTopic, BornTimestamp: e.g.store.Now(), BornHost: encoder.Host, Body: r.AppendTo(nil), Properties: properties}
	return e.draft.Add(&m, true)
}

// end applies a stored edit to the memory, and frees its jobs.
func (e *edit) end() {
	_, stored := e.draft.Stored()
	if stored || len(e.jobs) > 0 {
		e.g.markChanged()
	}
	if stored {
		e.g.written = max(e.g.written, e.draft.End())
		_ = e.g.store.Reader().Unstage(e.draft.End() - 1) // after a failure the log refuses the next put
		for _, effect := range e.effects {
			effect()
		}
	}
	for _, j := range e.jobs {
		j.busy = false
	}
	e.g.writes--
	e.g.broadcast()
}

// commit stores and ends the edit. It releases group.mu meanwhile. After a failed wait for the disk, the edit is stored
// despite the error.
func (e *edit) commit(ctx context.Context) error {
	defer e.draft.Release()
	defer e.end()
	if len(e.marks)+len(e.revives)+e.bytes == 0 {
		return nil
	}
	e.addFirstOffset()
	if err := cmp.Or(ctx.Err(), context.Cause(e.g.term)); err != nil {
		return err
	}
	if err := e.seal(); err != nil {
		return err
	}
	e.list()
	e.draft.MayUse(cmp.Or(e.g.moving, max(e.use, reserve.Completing)))
	if e.g.fence.Load() > 0 {
		e.draft.Hurry() // deletion may wait for the edit
	}
	e.g.mu.Unlock()
	defer e.g.mu.Lock()
	return e.g.store.Commit(ctx, e.draft)
}

// list saves the listing that the edit's records need. It releases group.mu meanwhile.
func (e *edit) list() {
	if e.records || e.retries || e.dead {
		l := e.g.listing()
		l.Retries, l.Dead, l.Urgent = l.Retries || e.retries, l.Dead || e.dead, true
		e.g.list(l)
	}
}

// editEach applies f to each unfinished job, in as many edits as needed. The caller has the group exclusively.
func (g *group) editEach(ctx context.Context, jobs []*job, f func(*edit, *job)) error {
	for len(jobs) > 0 {
		e := g.newEdit()
		for ; len(jobs) > 0 && !e.full(); jobs = jobs[1:] {
			if !jobs[0].finished {
				f(e, jobs[0])
			}
		}
		if err := e.commit(ctx); err != nil {
			return err
		}
	}
	return nil
}
