package history

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// deleteAll deletes groups of objects, and stops at the first failure.
//
// An object may need those of later groups, so a group starts when the one before it is gone. Within a group, batches go from
// the oldest object on, and the requests of a batch run at the same time. The first batch has one object, and each further one
// twice as many. So a bucket that refuses every deletion gets one request.
//
// A batch is finished even if ctx ends. Only a failure or a kill can leave part of a batch, and thus a hole among the oldest
// states or packs. No restore needs what lies before such a hole, and the next run deletes it. See [History.IsPruned].
func (l *Listing) deleteAll(ctx context.Context, groups [][]bucket.Object, done *Pruned) error {
	total := len(slices.Concat(groups...))
	for _, group := range groups {
		for width := 1; len(group) > 0; width = min(2*width, maxRequests) {
			if err := ctx.Err(); err != nil {
				return err
			}
			batch := group[:min(width, len(group))]
			group = group[len(batch):]
			failures := l.deleteBatch(ctx, batch)
			for i, o := range batch {
				if failures[i] == nil {
					done.add(o)
				}
			}
			if i := slices.IndexFunc(failures, func(err error) bool { return err != nil }); i >= 0 {
				done.Warnings = append(done.Warnings,
					fmt.Sprintf("the bucket did not delete %s, so %d unneeded objects stay: %v", batch[i].Name, total-len(done.Deleted), failures[i]))
				return ctx.Err()
			}
		}
	}
	return nil
}

func (l *Listing) deleteBatch(ctx context.Context, batch []bucket.Object) []error {
	failures := make([]error, len(batch))
	var running sync.WaitGroup
	for i, o := range batch {
		running.Go(func() {
			failures[i] = grace.Do(ctx, grace.Unknown, func(ctx context.Context) error { return l.Bucket.Delete(ctx, o.Name) })
		})
	}
	running.Wait()
	return failures
}

func (p *Pruned) add(o bucket.Object) { p.Deleted, p.Bytes = append(p.Deleted, o.Name), p.Bytes+o.Size }

// IsPruned reports whether a gap may be the hole that an interrupted prune has left. Less than a batch of packs lies before such a
// gap, no state needs it, and the first state names an earlier one.
func (h *History) IsPruned(ctx context.Context, gap Span) (bool, error) {
	states := h.StatesIn(SpanOf(h.Packs))
	if len(states) == 0 || firstAfter(h.Packs, gap.From) >= maxRequests {
		return false, nil
	}
	first, err := h.State(ctx, states[0])
	if Unreadable(err) {
		return false, nil
	}
	return err == nil && first.Previous != "" && first.LogStart >= gap.To, err
}
