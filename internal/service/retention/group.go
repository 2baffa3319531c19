package retention

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/kept"
)

// This file has what the members of a broker group do besides their leader's runs. Package consensus explains the mechanism.

// ExpireAgreed deletes the segments before a physical offset that a broker group has agreed on. sum is the [kept.List.SharedSum] of
// the agreed list. A store with another list deletes only what that one covers.
func (r *Retainer) ExpireAgreed(ctx context.Context, before int64, sum uint64) error {
	r.Lock()
	defer r.Unlock()
	run := r.newRound()
	run.agreed = before
	if list := r.files.Kept.List(); list.SharedSum() != sum {
		run.agreed = min(before, list.Boundary)
	}
	if start, _ := r.files.Log.Bounds(); run.agreed <= start { // a sweep must not take the queues of a list that has yet to come
		return nil
	}
	if r.watchesSize() || r.refuses() {
		run.files = 0 // a follower must keep up with its leader
	}
	return r.expire(ctx, run)
}

// Adopt commits another store's list, whose files have arrived. The caller holds the turn.
func (r *Retainer) Adopt(ctx context.Context, list *kept.List) error {
	list, err := r.files.Kept.Localize(list)
	if err != nil {
		return err
	}
	if err := r.syncDerived(ctx); err != nil { // the log holds what has ended the records that the list omits
		return err
	}
	defer r.measure(false)
	p := &plan{survey: &survey{Retainer: r}}
	return p.commit(ctx, new(expiry), list)
}

// Supersede makes a leader's list the agreed one, after a pass up to the agreed boundary. The caller holds the turn.
func (r *Retainer) Supersede(ctx context.Context) error {
	if err := r.expire(ctx, &expiry{demand: noDemand}); err != nil {
		return err
	}
	start, _ := r.files.Log.Bounds()
	if start < r.store.Agreed() {
		return fmt.Errorf("this leader cannot delete the log from offset %d on, as the last one has: give all members the same rules of retention", start)
	}
	return r.store.Agree(start, r.files.Kept.List())
}
