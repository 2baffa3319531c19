package backlog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/message"
)

// Only the records tell the keys, and a million of them may wait. So BlockedKeys reads at most keyBudget bytes, and counts each
// record as a page at least.
const keyBudget, pageSize = 32 << 20, 4 << 10

// BlockedKey is an order key whose messages wait for an older job.
type BlockedKey struct {
	Key     string
	QueueID int32
	// Waiting is a lower bound. It lacks the messages that the group has not looked at, and those past the budget.
	Waiting int64
}

// BlockedKeys returns the blocked keys of a group's work, those with the most waiting messages first.
func (v *View) BlockedKeys(ctx context.Context, work []Work) ([]BlockedKey, error) {
	waiting, budget := map[BlockedKey]int64{}, keyBudget
	for _, w := range work {
		if w.Stage != Released || !v.isInLine(w.Place) {
			continue
		}
		r, err := state.Intact(v, w.StoredTopic(), w.ID, w.Offset)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if r == nil {
			continue
		}
		if key := message.Lookup(r.Properties, message.PropertyOrderKey); len(key) > 0 {
			waiting[BlockedKey{Key: string(key), QueueID: w.Original.QueueID}]++
		}
		budget -= max(int(r.Size), pageSize)
		if budget <= 0 {
			break
		}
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
