package retention

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/service"
)

// obstacle is why the last run has not made room.
type obstacle struct {
	service.Counts          // pending messages in the oldest segment
	groups         []string // each topic@group that has yet to consume it
	err            error    // a failure
	copiedTo       int64    // if the run has mostly copied: the end of the log after it
}

// recordBlocked remembers what has ended a run, for Explain.
func (r *Retainer) recordBlocked(run *expiry, err error) {
	start, end := r.files.Log.Bounds()
	var groups []string
	if run.keptForGroup {
		groups = r.store.Laggards(start + r.files.Log.SegmentSize())
		run.caughtUp = len(groups) == 0
	}
	old := r.blocked.Load()
	copiesAreLeft := old != nil && start < old.copiedTo
	switch {
	case run.Kept != (service.Counts{}), len(groups) > 0, errors.Is(err, syscall.ENOSPC):
		r.blocked.Store(&obstacle{Counts: run.Kept, groups: groups, err: err})
	case r.Size.Moved.Load()-run.moved > run.Bytes/2:
		r.blocked.Store(&obstacle{copiedTo: end})
	case len(run.Files) > 0 && !copiesAreLeft:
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
	case blocked.Counts != (service.Counts{}):
		return fmt.Errorf("%w; the oldest segments hold what the store still owes (%s), which %s: "+
			"make more room, end what you can of it, or give it up with `storectl expire --force` or ExpireOptions.Force", err, describe(blocked.Counts), r.whyItStays())
	case len(blocked.groups) > 0:
		named := strings.Join(blocked.groups[:min(mostNamed, len(blocked.groups))], ", ")
		if more := len(blocked.groups) - mostNamed; more > 0 {
			named += fmt.Sprintf(" and %d more", more)
		}
		return fmt.Errorf("%w; the oldest segment has messages that a group has not finished (%s): let it catch up, or delete it if it is gone", err, named)
	case blocked.copiedTo > 0:
		return fmt.Errorf("%w; deletion has freed little, because it had to copy timers, jobs or values that the store still owes: "+
			"free some space, trim or delete topics, or end what you can of those", err)
	default:
		return fmt.Errorf("%w; the oldest segment cannot be deleted (%w): free some space, or trim the topic that it names", err, blocked.err)
	}
}

func (r *Retainer) whyItStays() string {
	if r.isFull() {
		return fmt.Sprintf("cannot move or does not fit into what is left of the reserve of %d bytes", r.engine.Reserve.Size())
	}
	return "cannot move or fills most of the log"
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
		{n.Values, "values"},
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
