package jobs

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// The records about jobs pile up in the revive queues and in the journal of marks. This file lets the next reading skip the old ones.

// sweep moves the offsets in the revive topics past the finished check points. Growth of those topics asks for it.
func (u *upkeep) sweep(ctx context.Context) error {
	began := time.Now()
	if began.Before(u.nextSweep) {
		return nil
	}
	if unswept := u.unswept.Swap(false); !unswept && !u.outdated {
		return nil
	}
	defer func() { u.nextSweep = began.Add(max(sweepEvery, 20*time.Since(began))) }()
	unrevived, total := u.countRevives()
	if !u.outdated && !u.isSweepWorthIt(unrevived, min(unrevived, total-u.swept)) {
		return nil
	}
	found, err := u.refresh(ctx)
	if err != nil || u.awaitsRemedy() { // the offsets must not pass a lost record
		u.unswept.Store(true)
		return err
	}
	err = u.offsets.log(ctx, !u.offsets.byBatch, found.ReviveOffsets()...)
	err = cmp.Or(err, found.Store.EndTimers(ctx, found.FinishedTimers())) // those check points are in no revive queue, so the offsets do not concern them
	if err != nil {
		u.unswept.Store(true)
		return err
	}
	u.swept = total
	return nil
}

// countRevives returns how many records of the revive queues their offsets have not passed, and how many those queues have ever had.
func (u *upkeep) countRevives() (unrevived, total int64) {
	for _, q := range pops.Unrevived(u.Source()) {
		unrevived, total = unrevived+max(0, q.To-q.From), total+q.To
	}
	return unrevived, total
}

// cheapSweep is the number of records up to which a sweep costs too little to put it off.
const cheapSweep = 1024

// isSweepWorthIt weighs the records that have come since the last sweep against what it must read, which is the state of all groups.
// So each new record pays for reading at most four, however many queues, retries and messages wait.
func (u *upkeep) isSweepWorthIt(unrevived, added int64) bool {
	if unrevived == 0 {
		return false
	}
	toRead := unrevived
	for _, g := range u.table.Load().all() {
		g.mu.Lock()
		for _, gq := range g.Queues {
			toRead += int64(1 + len(gq.Jobs))
		}
		g.mu.Unlock()
	}
	wasCut := added < 0
	return toRead <= cheapSweep || 4*added >= toRead || wasCut
}

// compact writes the valid marks again, so that the next reading of the log can skip all earlier ones.
func (u *upkeep) compact(ctx context.Context, t *groupTable) error {
	journal, most := pops.Journal(u.Source()), int64(maxJournal)
	if u.Store.Room().IsTight() {
		most = tightJournal
	}
	if journal.To-journal.From < most+2*u.restated || u.awaitsRemedy() { // a pops.MarkLost must wait for its remedy
		return nil
	}
	u.restated = 0
	restored := u.validRestores(t)
	for _, g := range t.all() {
		err := g.Exclusively(ctx, func() error {
			e := g.NewEdit()
			e.Marks, restored = append(g.validMarks(), restored...), nil
			u.restated += int64(len(e.Marks)/pops.MarksPerRecord + 1)
			return e.Commit(ctx)
		})
		if err != nil {
			return err
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(u.habits), pops.Key.Compare) {
		if err := u.writeHabits(ctx, k, u.habits[k]); err != nil {
			return err
		}
		u.restated++
	}
	return u.offsets.log(ctx, !u.offsets.byBatch, batchlog.Offset{Topic: names.JobsTopic, Group: names.JobsGroup, Offset: journal.To})
}

func (g *Group) validMarks() (marks []pops.Mark) {
	for _, gq := range g.Queues {
		if g.HasLimits() {
			marks = append(marks, pops.Mark{Kind: pops.MarkLimit, Queue: gq.QueueKey, Offset: max(gq.Limit, gq.Suspect), Since: g.heldSince})
		}
		if gq.PendingBefore > max(0, gq.Saved) {
			marks = append(marks, pops.Mark{Kind: pops.MarkPending, Queue: gq.QueueKey, Offset: gq.PendingBefore})
		}
		marks = append(marks, gq.Marks(g.Source(), g.Queue(gq.From, gq.ID))...)
		first, _ := g.Store.Reader().QueueBounds(gq.Topic, gq.ID)
		if g.Key == g.Scheduled() { // no offset passes these
			gq.DropDoneBefore(first)
		}
		for _, at := range slices.Sorted(maps.Keys(gq.Done)) {
			marks = append(marks, pops.Mark{Kind: pops.MarkDone, Queue: gq.QueueKey, Offset: at})
			if gq.Cancelled[at] {
				marks = append(marks, pops.Mark{Kind: pops.MarkCancelled, Queue: gq.QueueKey, Offset: at})
			}
		}
		for _, j := range gq.Loose {
			a := j.Until(j.Deadline)
			a.LastError = j.LastError
			if j.Logged == board.Counted {
				a.Deadline = 0
			}
			if j.HasMark() {
				marks = j.AppendHeld(marks, a)
			}
		}
	}
	return marks
}
