package jobs

import (
	"cmp"
	"context"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// edit is one atomic change of a group. Its methods need group.mu.
type edit struct {
	g       *group
	draft   *batches.Draft
	jobs    []*job // claimed until the edit ends
	marks   []pops.Mark
	revives []reviveRecord
	acks    []lazyAck
	copies  []backlog.ID // the jobs that get a new record
	effects []func()     // change the memory once the edit is stored
	body    []byte       // room for a record of marks

	bytes                  int         // of the copies and the texts of errors
	records, retries, dead bool        // what it adds; see Listing
	use                    reserve.Use // of the reserve, if it is more than reserve.Completing
	limit                  reserve.Use // the most that it may use

	lastPoint, lastAck int   // the numbers of the last check point and acknowledgement in revives, from 1; or 0
	now                int64 // ms: the time of its check points for unread jobs, or 0
	issued             int64 // ms: the time of a new receipt, which its check point needs too
	succeeded          bool  // it is stored, or has had nothing to store
}

type reviveRecord struct {
	*pops.Point
	revive.Record
	alone []*pops.Point // holds only Point; the jobs of a check point share it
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
	return &edit{g: g, draft: d, limit: reserve.Removal}
}

// spareEdit is newEdit for a caller that gives the edit to keepEdit after its commit. It saves allocations.
func (g *group) spareEdit() *edit {
	e := g.keptEdit
	if e == nil {
		return g.newEdit()
	}
	g.keptEdit = nil
	g.writes++
	*e = edit{g: g, draft: g.batches.NewDraft(), limit: reserve.Removal, jobs: e.jobs[:0], marks: e.marks[:0], acks: e.acks[:0], body: e.body}
	return e
}

func (g *group) keepEdit(e *edit) { g.keptEdit = e }

func (e *edit) full() bool {
	// A batch that does not fit leaves the rest of its segment empty, which would waste much of what a move frees.
	fillsSegments := e.g.moving != reserve.None && int64(e.bytes) >= e.g.store.Encoder().MaxRun/8
	return len(e.jobs) >= maxEditJobs || e.bytes >= maxEditBytes || fillsSegments
}

func (e *edit) claim(j *job, effect func()) {
	j.claimed = true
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
	if j.physical >= 0 { // a job whose record is gone holds no segment, and must not spend the share of the oldest one
		e.use = max(e.use, service.ReserveUse(e.g.store, j.physical))
	}
	if j.line != nil && j.gq.From != pops.FromTopic { // the jobs in the oldest segment may wait for this one
		e.use = reserve.Freeing
	}
	e.addAcksOfKey(j)
	e.ackPoints(j)
	if gq, at := j.gq, j.offset; gq.IsRead() && at >= gq.saved && j.physical >= 0 {
		e.markDone(gq, at)
	}
}

func (e *edit) markDone(gq *groupQueue, at int64) {
	e.marks = append(e.marks, pops.Mark{Kind: pops.MarkDone, Queue: gq.QueueKey, Offset: at})
	e.then(func() { gq.done[at] = true })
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
		gq.saved, gq.unlogged = offset, false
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
	for marks, rest := pops.CutRecord(e.marks); len(marks) > 0; marks, rest = pops.CutRecord(rest) {
		if err := e.addMarks(marks); err != nil {
			return err
		}
	}
	return nil
}

// addMarks adds one record of marks to the draft.
func (e *edit) addMarks(marks []pops.Mark) (err error) {
	e.body = pops.AppendMarks(e.body[:0], e.g.Key, marks)
	m := message.Message{Topic: names.JobsTopic, Body: e.body}
	if text := marks[0].LastError; text != "" {
		m.Properties, err = e.g.store.Encoder().WithProperties("", reserved.LastError, text)
	}
	if err != nil {
		return err
	}
	return e.draft.Add(&m)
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
		if e.retries {
			e.g.copiedTo = e.draft.End()
		}
		e.g.copied.add(e.copies, e.draft.End())
	}
	e.succeeded = e.succeeded || stored
	if e.succeeded {
		for _, effect := range e.effects {
			effect()
		}
	}
	e.endAcks()
	for _, j := range e.jobs {
		j.claimed = false
		e.g.touch(j.gq)
	}
	e.g.writes--
	e.g.broadcast()
}

// commit stores and ends the edit. It releases group.mu meanwhile, and does not wait for the disk; see group.written. After a failed
// write of the log's buffer, the edit is stored despite the error.
func (e *edit) commit(ctx context.Context) error {
	defer e.draft.Release()
	defer e.end()
	if len(e.marks)+len(e.revives)+e.bytes == 0 {
		e.succeeded = true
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
	e.draft.MayUse(cmp.Or(e.g.moving, min(e.limit, max(e.use, reserve.Completing))))
	if e.g.moving != reserve.None {
		e.draft.Move()
	} else if e.g.fence.Load() > 0 {
		e.draft.Hurry() // deletion may wait for the edit
	}
	e.g.mu.Unlock()
	defer e.g.lockSoon()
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
			if jobs[0].state != finished {
				f(e, jobs[0])
			}
		}
		if err := e.commit(ctx); err != nil {
			return err
		}
	}
	return nil
}
