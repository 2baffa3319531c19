package backlog

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/message"
)

// A key is blocked while an open job holds it. Two kinds of messages wait for such a job:
//
//   - Those that the group has lined up. The log has them only after two ticks.
//   - Unread ones with the job's key. They were put later, or a kill has come before those ticks.
//
// Only the records tell the keys, and a million of them may wait. So BlockedKeys reads at most keyBudget bytes of waiting messages, and as
// many of the jobs that hold keys. It counts each record as a page at least.
const keyBudget, pageSize = 32 << 20, 4 << 10

// BlockedKey is an order key whose messages wait for an older job.
type BlockedKey struct {
	Key     string
	QueueID int32
	// Waiting is a lower bound. It lacks the messages past the budget.
	Waiting int64
}

// BlockedKeys returns the blocked keys of a group, those with the most waiting messages first.
func (v *View) BlockedKeys(ctx context.Context, k pops.Key, spans []Span, work []Work) ([]BlockedKey, error) {
	held, err := v.heldKeys(ctx, work, keyBudget)
	if err != nil {
		return nil, err
	}
	waiting := map[BlockedKey]int64{}
	err = v.readKeys(ctx, v.mayWait(k, spans, work, held), keyBudget, func(w Work, key BlockedKey) {
		if v.isInLine(w.Place) || held.block(key, w.Offset) {
			waiting[key]++
		}
	})
	if err != nil {
		return nil, err
	}
	keys := slices.Collect(maps.Keys(waiting))
	for i := range keys {
		keys[i].Waiting = waiting[keys[i]]
	}
	slices.SortFunc(keys, func(a, b BlockedKey) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), strings.Compare(a.Key, b.Key), cmp.Compare(a.QueueID, b.QueueID))
	})
	return keys, nil
}

func (v *View) isInLine(at pops.Place) bool {
	j := v.groupQueue(at.GroupQueueKey).Jobs[at.Offset]
	return j != nil && j.InLine()
}

// IsBlocked reports whether an unread message waits for an older job of its key.
func (v *View) IsBlocked(ctx context.Context, group string, r *commitlog.Record) (bool, error) {
	key := BlockedKey{Key: propertyOf(r, message.PropertyOrderKey), QueueID: r.QueueID}
	k, at := pops.Key{Topic: string(r.Topic), Name: group}, r.QueueOffset
	if key.Key == "" {
		return false, nil
	}
	work, err := v.OpenJobs(ctx, k)
	if err != nil {
		return false, err
	}
	held, err := v.heldKeys(ctx, work, math.MaxInt)
	return held.block(key, at), err
}

// holders has the queue offset of the oldest job of each key. The keys have no count.
type holders map[BlockedKey]int64

func (h holders) block(key BlockedKey, at int64) bool {
	oldest, held := h[key]
	return held && oldest < at
}

// heldKeys returns the keys of the jobs that a worker has had.
func (v *View) heldKeys(ctx context.Context, work []Work, budget int) (holders, error) {
	holding := slices.DeleteFunc(slices.Clone(work), func(w Work) bool {
		j := v.groupQueue(w.GroupQueueKey).Jobs[w.Offset]
		return j == nil || !j.Keyed || j.InLine()
	})
	held := holders{}
	return held, v.readKeys(ctx, slices.Values(holding), budget, func(w Work, key BlockedKey) {
		if !held.block(key, w.Original.Offset) {
			held[key] = w.Original.Offset
		}
	})
}

// mayWait yields the jobs in line, and then the unread messages of the queues that have a held key.
func (v *View) mayWait(k pops.Key, spans []Span, work []Work, held holders) iter.Seq[Work] {
	hasHolder := map[int32]bool{}
	for key := range held {
		hasHolder[key.QueueID] = true
	}
	return func(yield func(Work) bool) {
		for _, w := range work {
			if w.Stage == Released && v.isInLine(w.Place) && !yield(w) {
				return
			}
		}
		for _, span := range spans {
			if !hasHolder[span.ID] {
				continue
			}
			for at := range v.Unread(k, span) {
				place := pops.Place{GroupQueueKey: k.Queue(pops.FromTopic, span.ID), Offset: at}
				if !yield(Work{place, Released, Original{QueueID: span.ID, Offset: at}}) {
					return
				}
			}
		}
	}
}

// readKeys visits the messages that have an order key, until it has read a budget of bytes.
func (v *View) readKeys(ctx context.Context, work iter.Seq[Work], budget int, visit func(Work, BlockedKey)) error {
	for w := range work {
		r, err := state.Intact(v, w.StoredTopic(), w.ID, w.Offset)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if r == nil {
			continue
		}
		if key := propertyOf(r, message.PropertyOrderKey); key != "" {
			visit(w, BlockedKey{Key: key, QueueID: w.Original.QueueID})
		}
		budget -= max(int(r.Size), pageSize)
		if budget <= 0 {
			break
		}
	}
	return nil
}
