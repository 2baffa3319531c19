package retention

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file carries a plan out.

// deletion describes a pass to the holders.
func (p *plan) deletion(run *expiry, before int64) service.Deletion {
	d := service.Deletion{Before: before, MaxAge: run.maxAge, Urgency: service.Dead, Tight: p.isFull()}
	switch {
	case p.force && before <= max(p.cutoff, p.aged):
		d.Urgency = service.Forced
	case p.excess > 0:
		d.Urgency = service.TooBig
	case before <= p.aged:
		d.Urgency = service.Aged
	}
	return d
}

// pass plans one pass and carries it out, unless the run is dry.
func (r *Retainer) pass(ctx context.Context, run *expiry) (err error) {
	look := r.Size.BeginLook()
	over := r.overMark() - r.Size.Wanted.Load()
	d := run.demand()
	if !run.dry && (d.age > 0 || d.excess > 0) {
		r.store.PublishOffsets(ctx)
	}
	s, err := r.newSurvey(d, run.seeksDead || d.excess > 0)
	if s == nil || err != nil {
		return err
	}
	p, wanted, err := s.choose(ctx, run)
	if err != nil {
		return err
	}
	defer func() { p.explain(run, wanted, err) }()
	if run.dry {
		defer p.noteOvertaken(run)()
		return p.preview(run)
	}
	if d.excess > 0 && !run.asked {
		p.noteShortage(run, wanted, over, look)
	}
	fence := max(p.cutoff, s.aged, s.young)
	insists := r.isFull() || run.asked
	if insists { // the holders may end work there that has found no room, even if no segment can go yet
		fence = max(fence, wanted)
	}
	if len(p.goes)+len(p.rewrites) == 0 && !p.changesList() && (!insists || fence <= s.start) {
		return nil
	}
	for _, h := range r.engine.Holders {
		defer h.BeginPass(ctx, p.deletion(run, fence))()
	}
	s.namedTo = -1
	fenced, err := s.plan(ctx, run, p.cutoff)
	if err != nil {
		return err
	}
	p = fenced
	defer p.noteOvertaken(run)()
	return p.carryOut(ctx, run)
}

// changesList reports whether the list must be replaced although no segment goes.
func (p *plan) changesList() bool {
	old := p.files.Kept.List()
	return len(p.list.Files) < len(old.Files) || len(p.taken()) > 0 || !old.IsEmpty() && old.Boundary != p.start
}

// taken returns the kept messages that consumers lose with the plan's list.
func (p *plan) taken() map[*consumequeue.Queue]kept.Span {
	spans := map[*consumequeue.Queue]kept.Span{}
	for name, old := range p.files.Kept.List().Queues {
		q, first := p.files.Queues.Lookup(name.Topic, name.ID), int64(math.MaxInt64)
		if now, stays := p.list.Queues[name]; stays {
			first = now.First
		}
		inLog, _ := p.store.InLog(q)
		if span := (kept.Span{From: max(inLog, old.First), To: min(first, old.End())}); q != nil && span.From < span.To {
			spans[q] = span
		}
	}
	return spans
}

func (p *plan) carryOut(ctx context.Context, run *expiry) error {
	if err := p.syncDerived(ctx); err != nil {
		return err
	}
	if p.changesList() { // first, because it may free whole files
		if err := p.commit(ctx, run, p.list); err != nil {
			return err
		}
	}
	err := p.deleteSegments(ctx, run)
	for _, files := range p.rewrites {
		// The segments may have gone into the last of them.
		files = slices.DeleteFunc(files, func(f kept.File) bool { return !slices.Contains(p.list.Files, f) })
		if len(files) == 0 || ctx.Err() != nil {
			continue
		}
		list, failure := p.newCopier(0).write(ctx, files)
		if failure == nil {
			failure = p.commit(ctx, run, list)
		}
		err = errors.Join(err, failure)
	}
	return err
}

// deleteSegments goes step by step, as far as the holders and the run allow.
func (p *plan) deleteSegments(ctx context.Context, run *expiry) error {
	for done := 0; done < len(p.goes); {
		n, stopped := p.stepFrom(run, done)
		if n == 0 {
			return stopped
		}
		step := p.goes[done : done+n]
		d, err := p.keepLive(ctx, run, p.deletion(run, p.endOf(step[n-1])))
		for _, f := range step {
			if err != nil || p.endOf(f) > d.Before {
				return err
			}
			own := p.deletion(run, p.endOf(f))
			own.Later, own.Loses = done > 0, d.Loses
			lost := p.lostWith(f, d.Loses)
			var gone bool
			if gone, err = p.deleteSegment(ctx, run, f, own); !gone {
				return err
			}
			run.Dropped.Add(lost, 1)
			done++
		}
		p.showProgress()
		if err != nil || stopped != nil {
			return errors.Join(err, stopped)
		}
	}
	return nil
}

// lostWith counts the pending messages that go with a segment: all, or only those that no kept file can hold.
func (p *plan) lostWith(f mappedfile.SegmentInfo, all bool) service.Counts {
	if all {
		return p.pending(f.Start, p.endOf(f))
	}
	return p.pinned(f.Start, p.endOf(f))
}

// stepFrom returns how many segments the next step takes, after some have gone. A full disk gets all the room that needs no copy first.
// There, a step that copies also takes what needs no further block, because the list and the file may take more than one segment frees.
func (p *plan) stepFrom(run *expiry, done int) (n int, _ error) {
	weight := int64(0)
	for i, f := range p.goes[done:] {
		live := p.weights[done+i]
		needsBlock := live > 0 && (weight == 0 || weight+live > mappedfile.PageSize)
		isFull := weight+live > p.files.Log.SegmentSize() || p.isFull() && needsBlock
		d := p.deletion(run, p.endOf(f))
		leavesForce := d.Urgency != service.Forced && p.deletion(run, f.Start).Urgency == service.Forced
		if n > 0 && (isFull || leavesForce) || !run.mayDelete(n+1) {
			break
		}
		if stays, err := p.keeps(run, d); stays {
			return n, err
		}
		n, weight = n+1, weight+live
	}
	return n, nil
}

// keepLive copies the live records before d.Before, and commits the list. It returns how far the log may go, which can be less.
func (p *plan) keepLive(ctx context.Context, run *expiry, d service.Deletion) (service.Deletion, error) {
	c, isForced := p.newCopier(d.Before), d.Urgency == service.Forced
	oldest, err := c.oldest()
	if err != nil {
		return d, err
	}
	if oldest < d.Before && !p.mayKeep {
		if !isForced { // the plan has met a damaged unit
			d.Before = oldest - oldest%p.files.Log.SegmentSize()
		}
		d.Loses, c.to, c.onlyNotes, oldest = isForced, d.Before, true, math.MaxInt64
	}
	list := p.list
	if oldest < d.Before || c.hasNotes() {
		list, err = c.writeAfterLast(ctx)
	}
	if isForced && errors.Is(err, syscall.ENOSPC) {
		list, err, d.Loses = p.list, nil, true
	}
	if err != nil || list.IsEmpty() && p.files.Kept.List().IsEmpty() {
		return d, err
	}
	return d, p.commit(ctx, run, list.Upto(d.Before))
}

// commit replaces the list, and deletes the files that it has lost.
func (p *plan) commit(ctx context.Context, run *expiry, list *kept.List) error {
	agree := func() error { return p.store.Agree(list.Boundary, list) }
	if run.demand == nil { // the list comes from another store
		agree = func() error { return nil }
	} else if list.IsEmpty() { // without a list, a member cannot tell that it lacks nothing unless the group says so
		if err := agree(); err != nil {
			return err
		}
	}
	p.list = list
	taken := p.taken()
	stored := p.store.CountMissed(ctx, taken)
	err := p.engine.Reserve.Do(reserve.State, func() error { return p.files.Kept.Commit(list) })
	if err == nil {
		stored()
		for q, span := range taken {
			run.Messages += p.store.Unarchived(q, span.From, span.To)
		}
		err = agree()
	}
	deleted, failure := p.files.Kept.Tidy()
	p.list = p.files.Kept.List() // after a failure, list may name a file that is deleted now
	for _, f := range deleted {
		p.recordDeleted(run, []string{layout.CommitLog + "/" + f.Name()}, f.Size())
	}
	p.engine.Reserve.Check() // before anything else takes the room
	p.showProgress()
	return errors.Join(err, failure)
}

// keeps asks the holders whether a segment must stay for a reason that is not counted.
func (r *Retainer) keeps(run *expiry, d service.Deletion) (stays bool, _ error) {
	if d.Urgency == service.Forced || d.Before <= r.store.Agreed() {
		return false, nil
	}
	start, _ := r.files.Log.Bounds()
	d.OverMaxDisk = r.overMark() > d.Before-r.files.Log.SegmentSize()-start
	for _, h := range r.engine.Holders {
		err := h.Keeps(d)
		if reader, ok := errors.AsType[service.Wait](err); ok {
			run.KeptFor, run.waits = string(reader), true
			return true, nil
		} else if err != nil {
			return true, err
		}
	}
	return false, nil
}

// deleteSegment deletes the oldest segment, after a pause and after the holders have saved what must outlive it.
func (r *Retainer) deleteSegment(ctx context.Context, run *expiry, f mappedfile.SegmentInfo, d service.Deletion) (gone bool, err error) {
	pause := run.pause
	if putsWait := r.Rules().Interval == 0 && r.tooLong() || r.overBudget(); putsWait || run.segments == 0 {
		pause = 0
	}
	if err := r.pause(ctx, pause); err != nil {
		return false, err
	}
	for _, h := range r.engine.Holders {
		if err := r.engine.Reserve.Do(reserve.State, func() error { return h.Secure(ctx, d) }); err != nil {
			return false, err
		}
	}
	if !d.Agreed {
		if err := r.store.Agree(d.Before, r.files.Kept.List()); err != nil {
			return false, err
		}
	}
	var names []string
	drop := func() (err error) {
		names, err = r.files.Log.DeleteBefore(d.Before)
		return err
	}
	for _, h := range r.engine.Holders {
		inner := drop
		drop = func() error { return h.Outlive(d, inner) }
	}
	err = drop()
	r.engine.Reserve.Check() // before anything else takes the room
	r.recordDeleted(run, names, f.Length)
	run.segments += len(names)
	r.raiseKeptQueues(run)
	return len(names) > 0, err
}

// raiseKeptQueues follows the deletion of a segment. Other queues may wait for the end of the run, because a read there fails and
// starts again later. Here it would find a single record that has stayed for a service, and a gap after it.
func (r *Retainer) raiseKeptQueues(run *expiry) {
	start, _ := r.files.Log.Bounds()
	for name := range r.files.Kept.List().Queues {
		if q := r.files.Queues.Lookup(name.Topic, name.ID); q != nil {
			r.countLoss(run, q, func() { _ = q.SetMin(start) }) // trimDerived tries again, and reports a failure
		}
	}
}

// explain records what has kept the segments before a physical offset, which were due.
func (p *plan) explain(run *expiry, wanted int64, failure error) {
	start, _ := p.files.Log.Bounds()
	if run.dry {
		start = run.LogStart
	}
	run.Kept, run.keptForGroup = service.Counts{}, false
	if !run.mayDelete(1) || run.waits {
		return
	}
	if isRelieved := p.excess > 0 && !run.dry && run.demand().excess <= 0; isRelieved {
		wanted = p.aged
	} else if p.excess > 0 && !run.asked { // the kept files count against the limit too
		start, wanted = 0, max(wanted, start+p.files.Log.SegmentSize())
	}
	if errors.Is(failure, syscall.ENOSPC) {
		wanted = max(wanted, start+p.files.Log.SegmentSize())
	} else if run.asked || p.isFull() {
		wanted = max(wanted, p.held)
	}
	run.Kept = p.pending(start, wanted)
	if run.Kept == (service.Counts{}) && p.hasStateOfJobs(start, wanted) {
		run.Kept.Jobs = 1 // at least
	}
	if p.unreadAt < wanted && start < wanted {
		run.KeptFor, run.keptForGroup = p.unreadBy, true
	}
}

// noteOvertaken precedes a pass. Its result follows it, and records if a limit or force has taken what a group keeps.
func (p *plan) noteOvertaken(run *expiry) func() {
	var consumers []string
	if p.force {
		consumers = p.store.Laggards(min(max(p.cutoff, p.aged), p.boundary()), service.PastAge)
	} else if taken := min(p.cutoff, p.boundary()); taken > 0 {
		spared := p.store.Laggards(taken, service.PastLimits)
		consumers = slices.DeleteFunc(p.store.Laggards(taken, service.PastAge), func(c string) bool { return slices.Contains(spared, c) })
	}
	files := len(run.Files)
	return func() {
		if len(consumers) == 0 || len(run.Files) == files {
			return
		}
		p.overtaken.Store(&consumers[0])
		if !run.dry {
			p.logger.Error("unconsumed messages deleted to stay within the limits", "consumer", consumers[0])
		}
	}
}

// Overtaken returns the topic@group whose unconsumed messages a limit or force has last taken despite its grip, even in a dry run, or "".
func (r *Retainer) Overtaken() string { return *cmp.Or(r.overtaken.Load(), new("")) }

// boundary returns the physical offset at which the log starts after the whole plan.
func (p *plan) boundary() int64 {
	if len(p.goes) == 0 {
		return p.start
	}
	return p.endOf(p.goes[len(p.goes)-1])
}
