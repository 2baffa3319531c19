package retention

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/service"
)

// obstacle is why the last run has not made room.
type obstacle struct {
	service.Counts          // pending messages in the oldest segment
	groups         []string // each topic@group that has yet to consume it
	err            error    // a failure
}

// recordBlocked remembers what has ended a run, for Explain.
func (r *Retainer) recordBlocked(run *expiry, err error) {
	start, _ := r.files.Log.Bounds()
	var groups []string
	if run.keptForGroup || run.Kept.Jobs > 0 {
		end := start + r.files.Log.SegmentSize()
		groups = slices.Compact(slices.Sorted(slices.Values(append(r.store.Laggards(end, service.PastAge), r.store.Workers(0, end)...))))
		run.caughtUp = run.keptForGroup && len(groups) == 0
	}
	switch {
	case run.Kept != (service.Counts{}), len(groups) > 0, errors.Is(err, syscall.ENOSPC):
		r.blocked.Store(&obstacle{Counts: run.Kept, groups: groups, err: err})
	case len(run.Files) > 0 && !r.passesStop(): // a run that ends at FilesPerRound has not looked for an obstacle
		r.blocked.Store(nil)
	}
}

// mostNamed is how many groups an error names.
const mostNamed = 10

// Explain adds to an error about a full disk why retention has not made room, and what to do.
func (r *Retainer) Explain(err error) error {
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	switch blocked := r.blocked.Load(); {
	case blocked == nil:
		return fmt.Errorf("%w; no segment is due for deletion: free some space, trim or delete topics, or keep less", err)
	case len(blocked.groups) > 0:
		named := strings.Join(blocked.groups[:min(mostNamed, len(blocked.groups))], ", ")
		if more := len(blocked.groups) - mostNamed; more > 0 {
			named += fmt.Sprintf(" and %d more", more)
		}
		err = fmt.Errorf("%w; the oldest files have messages that a group has not finished (%s): let it catch up, raise the limit, or delete the group if it is gone", err, named)
		if blocked.Counts == (service.Counts{}) {
			return err
		}
		fallthrough
	case blocked.Counts != (service.Counts{}):
		return fmt.Errorf("%w; the oldest files hold what the store still owes (%s), %s", err, describe(blocked.Counts), r.whyItStays())
	default:
		return fmt.Errorf("%w; the oldest segment cannot be deleted (%w): free some space, or trim the topic that it names", err, blocked.err)
	}
}

func (r *Retainer) whyItStays() string {
	const force = "make more room, end what you can of it, or give it up with `storectl expire --force` or ExpireOptions.Force"
	switch {
	case r.Rules().NoKeptFiles:
		return "and Retention.NoKeptFiles forbids copying it: " + force
	case r.isFull():
		return fmt.Sprintf("which does not fit into what is left of the reserve of %d bytes: %s", r.engine.Reserve.Size(), force)
	}
	return "which fills most of them: make more room, or end what you can of it"
}

func describe(n service.Counts) string {
	var parts []string
	for _, kind := range []struct {
		n    int64
		name string
	}{
		{n.Delayed, "delayed or timed messages"},
		{n.Transactions, "open transactions"},
		{n.Jobs, "jobs"},
		{n.IDs, "ids of batches"},
	} {
		if kind.n > 0 {
			parts = append(parts, fmt.Sprint(kind.name, ": ", kind.n))
		}
	}
	return strings.Join(parts, ", ")
}

// isKept reports whether pending messages have ended the last run.
func (r *Retainer) isKept() bool {
	blocked := r.blocked.Load()
	return blocked != nil && blocked.Counts != service.Counts{}
}
