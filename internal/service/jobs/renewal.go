package jobs

import (
	"context"
	"errors"
	"slices"
)

// Limits of a renewal, in ms.
const (
	maxRenewal = 3 * 60 * 60 * 1000
	lastChance = 1000 // for an answer that was under way when the holder left
)

// ErrInDoubt is the cause of a holder's end if the worker may or may not have its jobs. They keep their deadlines.
var ErrInDoubt = errors.New("the connection to the worker is lost")

// keepRenewed has a job's deadline moved while its holder lives. That exists only in memory.
func (g *group) keepRenewed(j *job) {
	if g.renewed == nil {
		g.renewed = map[*job]struct{}{}
	}
	g.renewed[j] = struct{}{}
}

// renew moves the deadlines of the jobs that have a holder. The caller has the group exclusively.
func (g *group) renew(ctx context.Context) error {
	now := g.store.Now()
	var ending []*job
	for j := range g.renewed {
		if !j.keepsRenewal(now) {
			g.endRenewal(j)
			continue
		}
		g.keepActive() // its holder may leave at any time
		holderHasLeft := j.taker.holder.Err() != nil
		endsSoon := j.deadline-now < j.taker.invisible/3
		if holderHasLeft || endsSoon {
			ending = append(ending, j)
		}
	}
	slices.SortFunc(ending, comparePositions)
	return g.editEach(ctx, ending, func(e *edit, j *job) {
		switch {
		case !j.isRenewed(): // its handler has left it during an earlier edit
		case j.taker.holder.Err() == nil:
			e.record(j, j.until(now+j.taker.invisible))
		default:
			e.record(j, j.until(min(j.deadline, now+lastChance)))
			e.then(func() { g.endRenewal(j) })
		}
	})
}

func (j *job) keepsRenewal(now int64) bool {
	if !j.isRenewed() || !leased.has(j.state) {
		return false
	}
	if j.hasHandler() {
		return true
	}
	return now-j.since < maxRenewal && !errors.Is(context.Cause(j.taker.holder), ErrInDoubt)
}

func (g *group) endRenewal(j *job) {
	if j.isRenewed() {
		j.taker = &taker{attemptID: j.taker.attemptID}
	}
	delete(g.renewed, j)
	if len(g.renewed) == 0 {
		g.renewed = nil
	}
}
