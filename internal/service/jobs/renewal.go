package jobs

import (
	"context"
	"errors"
)

// Limits of a renewal, in ms.
const (
	maxRenewal = 3 * 60 * 60 * 1000
	lastChance = 1000 // for an answer that was under way when the holder left
)

// ErrInDoubt is the cause of a holder's end if the worker may or may not have its jobs. They keep their deadlines.
var ErrInDoubt = errors.New("the connection to the worker is lost")

// renewal keeps the jobs of one request invisible while their holder lives. It exists only in memory.
type renewal struct {
	holder    context.Context
	invisible int64 // ms
}

// renew moves the deadlines of the jobs that have a holder. The caller has the group exclusively.
func (g *group) renew(ctx context.Context) error {
	now := g.store.Now()
	due := g.selectJobs(func(j *job) bool {
		if j.renewal == nil {
			return false
		}
		timeIsOver := j.index < 0 || now-j.since >= maxRenewal
		if timeIsOver || errors.Is(context.Cause(j.renewal.holder), ErrInDoubt) {
			j.renewal = nil
			return false
		}
		g.keepActive() // its holder may leave at any time
		holderHasLeft := j.renewal.holder.Err() != nil
		endsSoon := j.deadline-now < j.renewal.invisible/3
		return holderHasLeft || endsSoon
	})
	return g.editEach(ctx, due, func(e *edit, j *job) {
		if j.renewal.holder.Err() == nil {
			e.record(j, now+j.renewal.invisible)
		} else {
			e.record(j, min(j.deadline, now+lastChance))
			e.then(func() { j.renewal = nil })
		}
	})
}
