package retention

import (
	"context"
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// allPending is what all holders still needed at one moment.
type allPending struct {
	upTo int64             // physical offset; later records are not covered
	list []service.Pending // in the order of the holders
}

// deletion describes a run to the holders.
func (run *expiry) deletion(before int64, due service.Urgency) service.Deletion {
	return service.Deletion{
		Before: before, MaxAge: run.maxAge, Urgency: due, Tight: run.tight,
		Asked: run.asked, Agreed: run.agreed, Dry: run.dry, MayMove: run.moves, MayMoveJobs: run.movesJobs,
	}
}

// beginRun announces a run to the holders, and returns what is pending then. For a deletion that the group agreed on, the leader
// has already dealt with that. Call end even after an error.
func (r *Retainer) beginRun(ctx context.Context, run *expiry, d service.Deletion) (_ *allPending, end func(), _ error) {
	var ends []func()
	end = func() {
		for _, f := range ends {
			f()
		}
	}
	holders := r.engine.Holders
	if d.Agreed {
		return &allPending{upTo: r.engine.Dispatch.Offset.Load()}, end, nil
	}
	if d.Tight > 0 {
		d.Room = r.engine.Reserve.Room(reserve.Freeing)
	}
	if !d.Dry {
		for _, h := range holders {
			ends = append(ends, h.BeginRun(ctx, d))
		}
	}
	all := &allPending{upTo: r.engine.Dispatch.Offset.Load()}
	if r.engine.Dispatch.TornAfter(all.upTo) {
		all.upTo-- // a restart cuts what follows, and must not leave the log empty
	}
	for _, h := range holders {
		pending, err := h.Pending(d)
		if err != nil {
			return nil, end, err
		}
		all.list = append(all.list, pending)
	}
	return all, end, nil
}

// keeps asks the holders whether a segment must stay for a reason that is not counted.
func (r *Retainer) keeps(run *expiry, d service.Deletion) (stays bool, _ error) {
	if d.Urgency == service.Forced || d.Agreed {
		return false, nil
	}
	d.OverMaxDisk = r.passesMark(d.Before - r.files.Log.SegmentSize())
	for _, h := range r.engine.Holders {
		err := h.Keeps(d)
		if reader, ok := errors.AsType[service.Wait](err); ok {
			run.KeptFor, run.keptForGroup = string(reader), false
			return true, nil
		} else if err != nil {
			return true, err
		}
	}
	return false, nil
}

// settle returns what keeps a due segment, or is lost with it. If all of that can move, it moves it first.
func (r *Retainer) settle(ctx context.Context, run *expiry, all *allPending, f mappedfile.SegmentInfo, d service.Deletion) (service.Counts, error) {
	var counts service.Counts
	shares := make([]service.Counts, len(all.list))
	for i, pending := range all.list {
		if err := pending(f.Start, d.Before, &shares[i]); err != nil {
			return counts, err
		}
		counts.Add(shares[i])
	}
	left, forced := counts.Fixed(), d.Urgency == service.Forced
	keptEarlier := run.Kept != (service.Counts{})
	staysAnyway := left != (service.Counts{}) && !forced
	switch {
	case d.Dry || keptEarlier || staysAnyway:
		return left, nil
	case !d.MayMove && !forced:
		return counts, nil
	}
	for i, share := range shares {
		if share == share.Fixed() {
			continue
		}
		err := r.engine.Holders[i].Move(ctx, d)
		if forced && errors.Is(err, syscall.ENOSPC) {
			left.Add(service.Counts{Delayed: share.Movable, IDs: share.MovableIDs, Jobs: share.MovableJobs})
		} else if err != nil {
			return counts, err
		}
	}
	return left, nil
}

// moveLeftovers moves what the log no longer holds at all. A tool or a full disk may have left that to a file, which a new copy
// of the log would lack.
func (r *Retainer) moveLeftovers(ctx context.Context) (err error) {
	d := service.Deletion{MayMove: true}
	d.Before, _ = r.files.Log.Bounds()
	for _, h := range r.engine.Holders {
		err = errors.Join(err, h.Move(ctx, d))
	}
	return err
}

// drop deletes one segment, after the holders have saved what must outlive it. It returns the names of the deleted files.
func (r *Retainer) drop(ctx context.Context, d service.Deletion) (names []string, err error) {
	for _, h := range r.engine.Holders {
		if err := r.engine.Reserve.Do(reserve.State, func() error { return h.Secure(ctx, d) }); err != nil {
			return nil, err
		}
	}
	if !d.Agreed {
		if err := r.store.Agree(d.Before); err != nil {
			return nil, err
		}
	}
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
	return names, err
}
