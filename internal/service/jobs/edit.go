package jobs

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Edit is one atomic change of a group. Its methods need Group.mu.
type Edit struct {
	Group   *Group
	draft   *batches.Draft
	jobs    []*board.Job // claimed until the edit ends
	Marks   []pops.Mark
	revives []reviveRecord
	acks    []board.LazyAck
	copies  []jobid.ID      // the jobs that get a new record
	names   map[string]bool // those of the jobs that get a new record
	effects []func()        // change the memory once the edit is stored
	tally   tally
	body    []byte // room for a record of marks

	bytes                  int         // of the copies and the texts of errors
	records, Retries, dead bool        // what it adds; see Listing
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
}

// An edit of the service ends at these limits, so that it fits into a batch.
const (
	maxEditJobs  = 256
	maxEditBytes = 1 << 20
)

// NewEdit starts an edit, which the caller must commit.
func (g *Group) NewEdit() *Edit { return g.editIn(g.batches.NewDraft()) }

// editIn starts an edit as a part of a draft. The caller must seal and end it.
func (g *Group) editIn(d *batches.Draft) *Edit {
	g.writes++
	e := spareEdits.Get().(*Edit)
	e.Group, e.draft, e.limit = g, d, reserve.Removal
	return e
}

// spareEdits saves the allocations of acknowledgements; see BenchmarkAckIn in package workqueue.
var spareEdits = sync.Pool{New: func() any { return new(Edit) }}

// release lets another edit use the memory of one that has ended. The call is optional.
func (e *Edit) release() {
	clear(e.jobs)
	clear(e.acks)
	clear(e.effects)
	*e = Edit{jobs: e.jobs[:0], Marks: e.Marks[:0], acks: e.acks[:0], effects: e.effects[:0], body: e.body}
	spareEdits.Put(e)
}

func (e *Edit) full() bool {
	return len(e.jobs) >= maxEditJobs || e.bytes >= maxEditBytes
}

// Claim keeps others from editing a job until the edit ends, and is then like Then.
func (e *Edit) Claim(j *board.Job, effect func()) {
	j.Claimed = true
	e.jobs = append(e.jobs, j)
	e.Then(effect)
}

func (e *Edit) hasClaimed(j *board.Job) bool { return j.Claimed && slices.Contains(e.jobs, j) }

// Then changes the memory once the edit is stored.
func (e *Edit) Then(effect func()) { e.effects = append(e.effects, effect) }

// finish ends a job for good.
func (e *Edit) finish(j *board.Job) {
	e.Leave(j)
	e.Claim(j, func() { e.Group.Finish(j) })
}

// Leave makes sure that the job's present record does not come again.
func (e *Edit) Leave(j *board.Job) {
	if j.Physical >= 0 { // a job whose record is gone holds no segment, and must not spend the share of the oldest one
		e.use = max(e.use, service.ReserveUse(e.Group.Store, j.Physical))
	}
	if j.Line != nil && j.Queue.From != pops.FromTopic { // the jobs in the oldest segment may wait for this one
		e.use = reserve.Freeing
	}
	e.addAcksOfKey(j)
	e.ackPoints(j)
	if gq, at := j.Queue, j.Offset; gq.IsRead() && at >= gq.Saved && j.Physical >= 0 {
		e.MarkDone(gq, at)
	}
}

// MarkDone finishes a message that the group's offset has not passed.
func (e *Edit) MarkDone(gq *board.Queue, at int64) {
	e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkDone, Queue: gq.QueueKey, Offset: at})
	e.Then(func() { gq.Done[at] = true })
}

// SetOffset moves the group's offset in a queue, and adds the mark that says so.
func (e *Edit) SetOffset(gq *board.Queue, kind pops.MarkKind, offset int64) {
	e.Marks = append(e.Marks, pops.Mark{Kind: kind, Queue: gq.QueueKey, Offset: offset})
	e.addOffset(gq, offset)
}

// addOffset is SetOffset for an edit that has the mark already.
func (e *Edit) addOffset(gq *board.Queue, offset int64) {
	if gq.From != pops.FromTopic { // a retry copy keeps its segment until the offset has passed it
		q := e.Group.Store.Reader().Queue(gq.Topic, gq.ID)
		first, _ := e.Group.Store.Visible(q)
		if u, err := e.Group.unitAt(q, max(first, gq.Saved)); err == nil && offset > max(first, gq.Saved) {
			e.use = max(e.use, service.ReserveUse(e.Group.Store, u.PhysicalOffset))
		}
	}
	e.draft.Offsets = append(e.draft.Offsets, batchlog.Offset{Topic: gq.Topic, Group: e.Group.Name, QueueID: gq.ID, Offset: offset})
	e.Then(func() {
		gq.Saved, gq.Unlogged = offset, false
		gq.DropDoneBefore(offset)
	})
}

// addFirstOffset gives a new group an offset with its first recorded job. After a crash it would otherwise count as forgotten, and
// retention would take its retries.
func (e *Edit) addFirstOffset() {
	if g := e.Group; g.queue != nil && len(e.jobs) > 0 {
		if gq := e.jobs[0].Queue; gq.Saved < 0 && gq.IsRead() && e.jobs[0].Physical >= 0 && !g.HasOffsets() {
			e.SetOffset(gq, pops.MarkPassed, 0)
		}
	}
}

// seal adds the revive records and the marks to the draft.
func (e *Edit) seal() error {
	for i := range e.revives {
		if err := e.addTimer(&e.revives[i].Record, e.revives[i].Place); err != nil {
			return err
		}
	}
	for marks, rest := pops.CutRecord(e.Marks); len(marks) > 0; marks, rest = pops.CutRecord(rest) {
		if err := e.addMarks(marks); err != nil {
			return err
		}
	}
	return nil
}

// addMarks adds one record of marks to the draft.
func (e *Edit) addMarks(marks []pops.Mark) (err error) {
	e.body = pops.AppendMarks(e.body[:0], e.Group.Key, marks)
	m := message.Message{Topic: names.JobsTopic, Body: e.body}
	if text := marks[0].LastError; text != "" {
		m.Properties, err = e.Group.Store.Encoder().WithProperties("", reserved.LastError, text)
	}
	if err != nil {
		return err
	}
	return e.draft.Add(&m)
}

// end applies a stored edit to the memory, and frees its jobs.
func (e *Edit) end() {
	_, stored := e.draft.Stored()
	if stored || len(e.jobs) > 0 {
		e.Group.markChanged()
	}
	if stored {
		e.Group.written = max(e.Group.written, e.draft.End())
		if e.Retries {
			e.Group.copiedTo = e.draft.End()
		}
		e.Group.copied.add(e.copies, e.draft.End())
		e.Group.noteNames(e.names, e.draft.End())
	}
	e.succeeded = e.succeeded || stored
	if e.succeeded {
		e.Group.count(e.tally)
		for _, effect := range e.effects {
			effect()
		}
	}
	e.endAcks()
	for _, j := range e.jobs {
		j.Claimed = false
		e.Group.Touch(j.Queue)
	}
	e.Group.writes--
	e.Group.broadcast()
}

// Commit stores and ends the edit. It releases Group.mu meanwhile, and does not wait for the disk; see Group.written. After a failed
// write of the log's buffer, the edit is stored despite the error.
func (e *Edit) Commit(ctx context.Context) error {
	defer e.draft.Release()
	defer e.end()
	if len(e.Marks)+len(e.revives)+e.bytes == 0 {
		e.succeeded = true
		return nil
	}
	e.addFirstOffset()
	if err := cmp.Or(ctx.Err(), context.Cause(e.Group.term)); err != nil {
		return err
	}
	if err := e.seal(); err != nil {
		return err
	}
	e.list()
	e.draft.MayUse(min(e.limit, max(e.use, reserve.Completing)))
	if e.Group.fence.Load() > 0 {
		e.draft.Hurry() // deletion may wait for the edit
	}
	e.Group.mu.Unlock()
	defer e.Group.lockSoon()
	return e.Group.commitDraft(ctx, e.draft)
}

// commitDraft stores a draft of the service, and writes it to the file, where it can be read and survives a kill. The caller does not
// hold Group.mu. A user's batch leaves the write to the sync that its commit waits for.
func (s *shared) commitDraft(ctx context.Context, d *batches.Draft) error {
	err := s.Store.Commit(ctx, d)
	if _, stored := d.Stored(); stored {
		_ = s.Store.Reader().Unstage(d.End() - 1) // after a failure the log refuses the next put
	}
	return err
}

// list saves the listing that the edit's records need. It releases Group.mu meanwhile.
func (e *Edit) list() {
	if e.records || e.Retries || e.dead || e.tally.dead > 0 {
		l := e.Group.listing()
		l.Retries, l.Dead, l.Urgent = l.Retries || e.Retries, l.Dead || e.dead, true
		e.Group.list(l)
	}
}

// editEach applies f to each unfinished job, in as many edits as needed. The caller has the group exclusively.
func (g *Group) editEach(ctx context.Context, jobs []*board.Job, f func(*Edit, *board.Job)) error {
	for len(jobs) > 0 {
		e := g.NewEdit()
		for ; len(jobs) > 0 && !e.full(); jobs = jobs[1:] {
			if jobs[0].State != board.Finished {
				f(e, jobs[0])
			}
		}
		if err := e.Commit(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Drop ends a job, and leaves it to the group's offset whether the message comes again.
func (e *Edit) Drop(j *board.Job) {
	e.ackPoints(j)
	e.Claim(j, func() { e.Group.Finish(j) })
}

// Restart sets the group's offset in a queue, and ends the marks of its jobs.
func (e *Edit) Restart(gq *board.Queue, offset int64) {
	e.SetOffset(gq, pops.MarkReset, offset)
	e.Then(func() { e.Group.ForgetMarks(gq, offset) })
}

// KeepUnread makes retention keep the unread messages before a queue offset, and lets the group read them in the kept files.
func (e *Edit) KeepUnread(gq *board.Queue, before int64) {
	e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkPending, Queue: gq.QueueKey, Offset: before})
	e.Then(func() { gq.PendingBefore = before })
}

// AddReset adds a mark that changes the pops.Resets of a group's queue.
func (e *Edit) AddReset(gq *board.Queue, m pops.Mark) {
	m.Queue = gq.QueueKey
	e.Marks = append(e.Marks, m)
	e.Then(func() {
		gq.Apply(m)
		gq.Next = max(gq.Next, gq.Ended)
	})
}
