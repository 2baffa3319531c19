package jobs

import (
	"context"
	"fmt"
	"hash/maphash"
	"maps"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
)

// A name is taken while an unfinished record has it; see package jobid. That record is a timer, a message of the topic or a retry copy.
// A job only moves in that direction. So a search that looks in the same order finds it, wherever it goes meanwhile.
//
// Three rules keep a name from getting two waiting jobs:
//
//   - A put claims the name from its search until its commit. A redrive does not take a claimed name.
//   - A search sees only dispatched records. So it first waits for the last record that was stored with the name.
//   - The acknowledgement of a named job is always written. A crash that keeps the next put of the name then keeps that too.

// nameTable has what the records cannot tell about a group's names. Group.mu guards it.
type nameTable struct {
	claimed  map[string]bool
	storedTo map[string]int64 // physical offset after the last record with the name; it may lack dispatched ones
	pruneAt  int              // the size of storedTo at which those go
}

// noteNames records that some names have a record before a physical offset. The caller holds mu.
func (g *Group) noteNames(names map[string]bool, end int64) {
	const few = 64
	t := &g.jobNames
	if len(names) > 0 && len(t.storedTo) >= t.pruneAt {
		dispatched := g.Store.Reader().Dispatched()
		maps.DeleteFunc(t.storedTo, func(_ string, end int64) bool { return end <= dispatched })
		t.storedTo = maps.Collect(maps.All(t.storedTo)) // a map never shrinks
		t.pruneAt = 2*len(t.storedTo) + few
	}
	for name := range names {
		t.storedTo[name] = end
	}
}

// addName tells an edit that it stores a record with a name, which may be "".
func (e *Edit) addName(name string) {
	if name == "" {
		return
	}
	if e.names == nil {
		e.names = map[string]bool{}
	}
	e.names[name] = true
}

// claimName waits until no other put has a name. The caller must release it.
func (g *Group) claimName(ctx context.Context, name string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.jobNames.claimed[name] {
		if err := g.await(ctx); err != nil {
			return err
		}
	}
	if g.jobNames.claimed == nil {
		g.jobNames.claimed = map[string]bool{}
	}
	g.jobNames.claimed[name] = true
	return nil
}

func (g *Group) releaseName(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.jobNames.claimed, name)
	g.broadcast()
}

// ScheduledAs returns the scheduled job of a name, or nil. The caller does not hold mu, and repeats the call as [Service.WhenQueued] does.
func (g *Group) ScheduledAs(ctx context.Context, name string) (*Timer, error) {
	g.mu.Lock()
	err := g.checkQueued(g.jobNames.storedTo[name])
	g.mu.Unlock()
	if err != nil {
		return nil, err
	}
	at, arrivedBy, err := g.Timers.FindNamed(ctx, g.Topic, jobid.Label(g.Name, name))
	if err != nil {
		return nil, err
	}
	return g.foundTimer(ctx, at, arrivedBy, func(t *Timer) bool { return t.NameIn(g.Name) == name })
}

// Holder is the unfinished record of a name in a group's queues.
type Holder struct {
	board.Position
	*Stored // nil if the name has none
}

// HolderOf follows ScheduledAs, if that has found no job. The caller holds mu.
func (g *Group) HolderOf(name string) (h Holder, _ error) {
	if err := g.checkQueued(g.jobNames.storedTo[name]); err != nil {
		return h, err
	}
	x, err := g.labels()
	if err != nil {
		return h, err
	}
	at, listed := x.byName[maphash.String(keySeed, jobid.Label(g.Name, name))]
	if listed {
		read, err := g.readUnfinished(at)
		if err != nil || read != nil && read.NameIn(g.Name) == name {
			return Holder{at, read}, err
		}
	}
	if old := g.ReplacedOf(name); old != nil { // its follower was cancelled
		h.Position = old.Position()
		h.Stored, err = g.readUnfinished(h.Position)
	}
	return h, err
}

// NameIn returns the name that the job has in a group, or "".
func (s *Stored) NameIn(group string) string { return jobid.NameIn(group, s.Message.Properties) }

// DropTakenName takes the name from a dead letter that is about to be redriven, unless that name is free.
func (e *Edit) DropTakenName(ctx context.Context, letter *Stored) error {
	g := e.Group
	name := letter.NameIn(g.Name)
	if name == "" {
		return nil
	}
	isTaken, err := e.isTaken(ctx, name)
	if isTaken {
		letter.Message.Properties = letter.Message.Properties.Delete(reserved.JobName)
	}
	return err
}

// isTaken is the search of a put for a group that stands still. It does not wait for a put of the name, but assumes its success.
func (e *Edit) isTaken(ctx context.Context, name string) (bool, error) {
	g := e.Group
	if e.names[name] || g.jobNames.claimed[name] || g.jobNames.storedTo[name] > g.Store.Reader().Dispatched() {
		return true, nil
	}
	at, arrivedBy, err := g.Timers.FindNamed(ctx, g.Topic, jobid.Label(g.Name, name))
	if err != nil || at >= 0 {
		return true, err
	}
	if err := g.AwaitQueued(ctx, arrivedBy); err != nil {
		return true, err
	}
	h, err := g.HolderOf(name)
	return h.Stored != nil, err
}

// takeName makes a put the holder of its name. h is the present holder, which a batch may have finished already.
func (e *Edit) takeName(p *Put, h Holder) error {
	e.addName(p.Name)
	if p.scheduled != nil {
		watched := p.scheduled.Position()
		e.Then(func() { e.Group.AnnounceEnd(watched) })
	}
	if h.Stored == nil {
		return nil
	}
	g := e.Group
	gq := g.ByKey[h.QueueKey]
	j := gq.Jobs[h.Offset]
	switch {
	case j != nil && e.hasClaimed(j):
	case !p.Replace:
		return p.refuse(h.Origin.ID())
	case j == nil:
		e.CancelUnread(gq, h.Offset)
	case j.Condition == board.Replaced:
	case j.IsWithWorker(g.Store.Now()):
		e.cancelInLog(j, func() { g.Replace(j, p.Name) })
	default:
		return e.Cancel(j)
	}
	return nil
}

// refuse returns the error for a put whose name another job has.
func (p *Put) refuse(holder jobid.ID) error {
	p.ID = holder
	return &takenError{fmt.Sprintf("the unfinished job %v has the name %.100q; nothing was stored", holder, p.Name)}
}

// takenError matches batches.ErrDuplicate, whose text speaks of an id.
type takenError struct{ text string }

func (e *takenError) Error() string        { return e.text }
func (e *takenError) Is(target error) bool { return target == batches.ErrDuplicate }

// followsReplaced reports whether a job must wait for the replaced job of its name. If so, it has left the job waiting.
func (r *round) followsReplaced(j *board.Job, d *Delivery) bool {
	if !r.HasReplaced() || !r.HoldBack(j, d.NameIn(r.Name)) {
		return false
	}
	r.skips++
	if j.State != board.Waiting {
		j.Since, j.Deadline = r.now, r.now
		r.Wait(j)
	}
	return true
}

// mayBeFollower reports whether a job without an order key has a name. It may then have waited for a replaced job, which shows no
// order. Nor does a job whose record is gone. The caller holds mu.
func (g *Group) mayBeFollower(j *board.Job) bool {
	var read Stored
	if err := g.readJob(j, &read); err != nil {
		return reader.IsGone(err)
	}
	return read.NameIn(g.Name) != "" && read.Message.OrderKey() == ""
}
